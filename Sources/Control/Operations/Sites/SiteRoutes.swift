// SiteRoutes.swift - lists sites, explains why their mail waits, ends pauses, and tries routes.

package import API
package import HTTPServer
import Logging
import MailQueue

/// What these routes need of `SiteService`. They take `any`, so that tests need no node.
package protocol SiteServing: AnyObject, Sendable {
    func why(_ name: String, address: String?) async throws -> WhyDocument
    func resume(_ name: String) async throws -> ResumeDocument
}

extension RouteList<any SiteServing> {
    package static var sitePauses: Self {
        var routes = Self()
        routes.add(API.why) { service, _, input in
            let (name, address) = try Self.subject(input.query.domain)
            return try await service.why(name, address: address)
        }
        routes.add(API.resumeSite) { service, call, input in
            let done = try await service.resume(Self.subject(input.body.site).name)
            await call.audit(
                "site resumed by an operator",
                ["site": "\(done.site)", "resumed": "\(done.resumed)"])
            return done
        }
        return routes
    }

    /// A domain, site or next host; or an address and its domain.
    static func subject(_ text: String) throws(APIError) -> (name: String, address: String?) {
        if let address = QueueFilter.address(text, isSender: false),
            let at = address.lastIndex(of: "@")
        {
            return (String(address[at...].dropFirst()), address)
        }
        // Unlike a domain, a site's name may have `_`.
        let isName = QueueFilter.domain(String(text.map { $0 == "_" ? "x" : $0 })) != nil
        guard let name = QueueFilter.domain(text) ?? (isName ? text.lowercased() : nil) else {
            throw .invalid("\(text.debugDescription) is not a domain, address or provider")
        }
        return (name, nil)
    }
}

extension RouteList<SiteService> {
    package static var siteList: Self {
        var routes = Self()
        routes.add(API.listSites) { service, _, _ in try await service.sites() }
        return routes
    }

    package static var routeCheck: Self {
        var routes = Self()
        routes.add(API.checkRoute) { service, call, input in
            let answer = try await service.checkRoute(input.body)
            await call.audit(
                "route checked", ["to": "\(input.body.to)", "works": "\(answer.works)"])
            return answer
        }
        return routes
    }
}
