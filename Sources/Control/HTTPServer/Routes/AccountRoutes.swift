// AccountRoutes.swift - creates, shows, changes, pauses and deletes accounts.

import API
import Logging
import Operations
import Primitives

extension RouteList<OperatorService> {
    mutating func addAccounts() {
        self.add(API.listAccounts) { call, input in try await call.node.listAccounts(input.query) }
        self.add(API.createAccount) { call, input in
            let facts = input.body.limits.facts(of: input.body.name)
            return try await call.audit("account created", facts) {
                try await call.node.createAccount(input.body, audit: $0)
            }
        }
        self.add(API.showAccount) { call, input in
            try await call.node.showAccount(input.parameters.name)
        }
        self.add(API.updateAccount) { call, input in
            let name = input.parameters.name
            return try await call.audit("account changed", input.body.facts(of: name)) {
                try await call.node.updateAccount(name, input.body, audit: $0)
            }
        }
        self.add(API.pauseAccount) { call, input in
            let (name, reason) = (input.parameters.name, input.body.reason ?? "")
            let by = await call.caller.name
            return try await call.audit(
                "account paused", ["account": "\(name)", "reason": "\(reason)"]
            ) { try await call.node.pauseAccount(name, reason: reason, by: by, audit: $0) }
        }
        self.add(API.resumeAccount) { call, input in
            let name = input.parameters.name
            return try await call.audit("account resumed", ["account": "\(name)"]) {
                try await call.node.resumeAccount(name, audit: $0)
            }
        }
        self.add(API.deleteAccount) { call, input in
            let (name, dropsMail) = (input.parameters.name, input.query.dropsMail ?? false)
            return try await call.audit(
                "account deleted", ["account": "\(name)", "drop_mail": "\(dropsMail)"]
            ) { try await call.node.deleteAccount(name, dropsMail: dropsMail, audit: $0) }
        }
        self.add(API.showOwnAccount) { call, _ in
            guard let name = call.account else {
                throw APIError(.noSuchAccount, "the caller has no account; see /v1/accounts")
            }
            var account = try await call.node.showAccount(name)
            account.pause?.by = nil
            return account
        }
    }
}

extension AccountRequest {
    /// For the audit log.
    fileprivate func facts(of name: String) -> Logger.Metadata {
        var facts: Logger.Metadata = ["account": "\(name)"]
        guard case .object(let members) = self.json else { return facts }
        for member in members {
            facts[member.name] = .string(
                member.value.asText ?? String(decoding: member.value.bytes, as: UTF8.self))
        }
        return facts
    }
}
