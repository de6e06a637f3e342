// DomainRoutes.swift - reads and changes the domains whose mail is signed.

import API
package import HTTPServer
import Logging

extension RouteList<DomainService> {
    package static var domains: Self {
        var routes = Self()
        routes.add(API.listDomains) { service, call, input in
            try await service.list(
                input.query, for: call.owner(input.query.owner), and: call.listedAccounts)
        }
        routes.add(API.addDomain) { service, call, input in
            let (request, owner) = (input.body, try call.owner(input.query, input.body.key.owner))
            try await request.key.check(call.caller)
            return try await call.audit("domain added", request.key.facts(request.domain, owner)) {
                try await service.add(request, for: owner, isConfined: call.isConfined, audit: $0)
            }
        }
        routes.add(API.showDomain) { service, call, input in
            try await service.show(
                input.parameters.domain, for: call.owner(input.query), isConfined: call.isConfined)
        }
        routes.add(API.verifyDomain) { service, call, input in
            call.changedNothing()
            return try await service.show(
                input.parameters.domain, for: call.owner(input.query), isConfined: call.isConfined,
                mustAsk: true)
        }
        routes.add(API.rotateDomain) { service, call, input in
            let domain = input.parameters.domain
            let owner = try call.owner(input.query, input.body.owner)
            try await input.body.check(call.caller)
            return try await call.audit("DKIM key rotated", input.body.facts(domain, owner)) {
                try await service.rotate(
                    domain, input.body, for: owner, isConfined: call.isConfined, audit: $0)
            }
        }
        routes.add(API.removeDomain) { service, call, input in
            let (domain, owner) = (input.parameters.domain, try call.owner(input.query))
            if call.account == nil, await call.caller.role?.has(.administer) != true {
                throw APIError(.forbidden, "to remove a domain needs the role admin")
            }
            return try await call.audit("domain removed", auditFacts(of: domain, owner)) {
                try await service.remove(domain, for: owner, isConfined: call.isConfined, audit: $0)
            }
        }
        return routes
    }
}

extension Call {
    /// The name of the account whose domains are meant; nil for the operator's.
    ///
    /// - Parameter places: where the request may name an account.
    fileprivate func owner(_ places: DomainOwnerQuery...) throws(APIError) -> String? {
        let names = Set(places.compactMap(\.account))
        guard names.count < 2 else { throw .invalid("account differs in the query and the body") }
        // An unset variable in a script must not reach the operator's domains.
        guard names.first != "" else { throw .invalid("account is empty") }
        return try self.account(named: names.first)
    }
}

private func auditFacts(of domain: String, _ owner: String?) -> Logger.Metadata {
    var facts: Logger.Metadata = ["domain": "\(domain)"]
    if let owner { facts["account"] = "\(owner)" }
    return facts
}

extension DomainKeyRequest {
    /// A key that we make and that waits for its record can neither break a signature nor leak.
    fileprivate func check(_ caller: Caller) async throws(APIError) {
        guard self.selector == nil || caller.account == nil else {
            throw APIError(.forbidden, "selector is for operators; leave it out, and one is made")
        }
        guard self.isVerified == true || self.privateKey != nil,
            await caller.role?.has(.administer) != true
        else { return }
        throw APIError(.forbidden, "to vouch for a key, or to bring one, needs the role admin")
    }

    fileprivate func facts(_ domain: String, _ owner: String?) -> Logger.Metadata {
        var facts = auditFacts(of: domain, owner)
        facts["key"] = self.privateKey == nil ? "made" : "given"
        facts["vouched"] = "\(self.isVerified == true)"
        return facts
    }
}
