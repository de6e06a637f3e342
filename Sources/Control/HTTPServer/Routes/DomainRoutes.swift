// DomainRoutes.swift - reads and changes the domains whose mail is signed.

import API
import Logging
import MailQueue
import Operations

extension RouteList<OperatorService> {
    mutating func addDomains() {
        self.add(API.listDomains) { call, input in
            try await call.node.domains.list(input.query, for: call.owner(input.query.owner))
        }
        self.add(API.addDomain) { call, input in
            let (request, owner) = (input.body, try call.owner(input.query, input.body.key.owner))
            try call.refuseTestKey()
            try await request.key.check(call.caller)
            return try await call.audit("domain added", request.key.facts(request.domain, owner)) {
                try await call.node.domains.add(request, for: owner, audit: $0)
            }
        }
        self.add(API.showDomain) { call, input in
            try await call.node.domains.show(input.parameters.domain, for: call.owner(input.query))
        }
        self.add(API.verifyDomain) { call, input in
            call.changedNothing()
            return try await call.node.domains.show(
                input.parameters.domain, for: call.owner(input.query), mustAsk: true)
        }
        self.add(API.rotateDomain) { call, input in
            let domain = input.parameters.domain
            let owner = try call.owner(input.query, input.body.owner)
            try call.refuseTestKey()
            try await input.body.check(call.caller)
            return try await call.audit("DKIM key rotated", input.body.facts(domain, owner)) {
                try await call.node.domains.rotate(domain, input.body, for: owner, audit: $0)
            }
        }
        self.add(API.removeDomain) { call, input in
            let (domain, owner) = (input.parameters.domain, try call.owner(input.query))
            try call.refuseTestKey()
            if call.account == nil, await call.caller.role?.has(.administer) != true {
                throw APIError(.forbidden, "to remove a domain needs the role admin")
            }
            return try await call.audit("domain removed", owner.facts(domain)) {
                try await call.node.domains.remove(domain, for: owner, audit: $0)
            }
        }
    }
}

extension Call {
    /// Live mail depends on the domains.
    fileprivate func refuseTestKey() throws(APIError) {
        guard self.caller.key?.isTest == true else { return }
        throw APIError(.forbidden, "a test key cannot change domains")
    }

    /// - Parameter places: where the request may name an account.
    fileprivate func owner(_ places: DomainOwnerQuery...) throws(APIError) -> DomainOwner {
        let names = Set(places.compactMap(\.account))
        guard names.count < 2 else { throw .invalid("account differs in the query and the body") }
        // An unset variable in a script must not reach the operator's domains.
        guard names.first != "" else { throw .invalid("account is empty") }
        return DomainOwner(
            account: try self.account(named: names.first), isConfined: self.account != nil)
    }
}

extension DomainOwner {
    fileprivate func facts(_ domain: String) -> Logger.Metadata {
        var facts: Logger.Metadata = ["domain": "\(domain)"]
        if !self.isOperator { facts["account"] = "\(self.account)" }
        return facts
    }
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

    fileprivate func facts(_ domain: String, _ owner: DomainOwner) -> Logger.Metadata {
        var facts = owner.facts(domain)
        facts["key"] = self.privateKey == nil ? "made" : "given"
        facts["vouched"] = "\(self.isVerified == true)"
        return facts
    }
}
