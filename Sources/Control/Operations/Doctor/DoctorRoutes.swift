// DoctorRoutes.swift - runs all checks, and shows the DNS plan.

import API
package import HTTPServer

extension RouteList<DoctorService> {
    package static var doctor: Self {
        var routes = Self()
        routes.add(API.doctor) { service, call, input in
            if let account = input.query.account { return try await service.run(for: account) }
            // `check route` needs this permission too.
            return try await service.run(
                mayRepeatLogins: call.caller.role?.has(.operateCluster) == true)
        }
        routes.add(API.dnsPlan) { service, call, input in
            // An unset variable in a script must not reach the operator's domains.
            guard input.query.owner.account != "" else {
                throw APIError.invalid("account is empty")
            }
            let account = try call.account(named: input.query.owner.account)
            return try await service.plan(
                DNSPlanRequest(
                    domain: input.query.domain, account: account, scope: call.listedAccounts,
                    isConfined: call.isConfined,
                    showsCluster: call.caller.role?.has(.readCluster) == true))
        }
        routes.add(API.senders) { service, _, input in try await service.senders(input.query) }
        return routes
    }
}
