// DomainRoutes.swift - reads and changes the domains whose mail is signed.

import AdminAPI
import Logging
import MailQueue
import Operations

extension RouteList<OperatorService> {
    mutating func addDomains() {
        self.add(API.listDomains) { call, input in try await call.node.domains.list(input.query) }
        self.add(API.addDomain) { call, input in
            try await input.body.key.check(call.caller)
            return try await call.audit("domain added", input.body.key.facts(input.body.domain)) {
                try await call.node.domains.add(input.body, audit: $0)
            }
        }
        self.add(API.showDomain) { call, input in
            try await call.node.domains.show(input.parameters.domain)
        }
        self.add(API.rotateDomain) { call, input in
            let domain = input.parameters.domain
            try await input.body.check(call.caller)
            return try await call.audit("DKIM key rotated", input.body.facts(domain)) {
                try await call.node.domains.rotate(domain, input.body, audit: $0)
            }
        }
        self.add(API.removeDomain) { call, input in
            let domain = input.parameters.domain
            return try await call.audit("domain removed", ["domain": "\(domain)"]) {
                try await call.node.domains.remove(domain, audit: $0)
            }
        }
    }
}

extension DomainKeyRequest {
    /// A key that we make and that waits for its record can neither break a signature nor leak.
    fileprivate func check(_ caller: Caller) async throws(APIError) {
        guard self.isVerified == true || self.privateKey != nil,
            await caller.role?.has(.administer) != true
        else { return }
        throw APIError(.forbidden, "to vouch for a key, or to bring one, needs the role admin")
    }

    fileprivate func facts(_ domain: String) -> Logger.Metadata {
        [
            "domain": "\(domain)", "key": self.privateKey == nil ? "made" : "given",
            "vouched": "\(self.isVerified == true)",
        ]
    }
}
