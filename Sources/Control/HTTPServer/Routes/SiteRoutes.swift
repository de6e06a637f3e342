// SiteRoutes.swift - explains why mail to a site waits, and ends its pauses.

import API
import Logging
import MailQueue

extension RouteList where Node: AdminNode {
    mutating func addSites() {
        self.add(API.why) { call, input in
            let (name, address) = try Self.subject(input.query.domain)
            return try await call.node.why(name, address: address)
        }
        self.add(API.resumeSite) { call, input in
            let done = try await call.node.resume(Self.subject(input.body.site).name)
            await call.audit(
                "site resumed by an operator",
                ["site": "\(done.site)", "resumed": "\(done.resumed)"])
            return done
        }
    }

    /// A domain, site or next host; or an address and its domain.
    private static func subject(_ text: String) throws(APIError) -> (name: String, address: String?)
    {
        if let address = QueueFilter.address(text, isSender: false),
            let at = address.lastIndex(of: "@")
        {
            return (String(address[at...].dropFirst()), address)
        }
        // Unlike a domain, a site's name may have `_`.
        let isName = QueueFilter.domain(String(text.map { $0 == "_" ? "x" : $0 })) != nil
        guard let name = QueueFilter.domain(text) ?? (isName ? text.lowercased() : nil) else {
            throw .invalid("\(text.debugDescription) is no domain, address or site")
        }
        return (name, nil)
    }
}
