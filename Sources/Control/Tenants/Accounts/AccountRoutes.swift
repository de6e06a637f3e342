// AccountRoutes.swift - creates, shows, changes, pauses and deletes accounts.

import API
package import HTTPServer
import Logging
import Primitives

extension RouteList<AccountService> {
    package static var accounts: Self {
        var routes = Self()
        routes.add(API.listAccounts) { service, _, input in
            try await service.listAccounts(input.query)
        }
        routes.add(API.createAccount) { service, call, input in
            let facts = input.body.limits.facts(of: input.body.name)
            return try await call.audit("account created", facts) {
                try await service.createAccount(input.body, audit: $0)
            }
        }
        routes.add(API.showAccount) { service, _, input in
            try await service.showAccount(input.parameters.name)
        }
        routes.add(API.updateAccount) { service, call, input in
            let name = input.parameters.name
            return try await call.audit("account changed", input.body.facts(of: name)) {
                try await service.updateAccount(name, input.body, audit: $0)
            }
        }
        routes.add(API.pauseAccount) { service, call, input in
            let (name, reason) = (input.parameters.name, input.body.reason ?? "")
            let by = await call.caller.name
            return try await call.audit(
                "account paused", ["account": "\(name)", "reason": "\(reason)"]
            ) { try await service.pauseAccount(name, reason: reason, by: by, audit: $0) }
        }
        routes.add(API.resumeAccount) { service, call, input in
            let name = input.parameters.name
            return try await call.audit("account resumed", ["account": "\(name)"]) {
                try await service.resumeAccount(name, audit: $0)
            }
        }
        routes.add(API.deleteAccount) { service, call, input in
            let (name, dropsMail) = (input.parameters.name, input.query.dropsMail ?? false)
            return try await call.audit(
                "account deleted", ["account": "\(name)", "drop_mail": "\(dropsMail)"]
            ) { try await service.deleteAccount(name, dropsMail: dropsMail, audit: $0) }
        }
        routes.add(API.showOwnAccount) { service, call, _ in
            guard let name = call.account else {
                throw APIError(.noSuchAccount, "the caller has no account; see /v1/accounts")
            }
            var account = try await service.showAccount(name)
            account.pause?.by = nil
            return account
        }
        return routes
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
