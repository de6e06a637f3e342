// AccountRoutes.swift - creates, shows, changes, pauses and deletes accounts.

import API
package import HTTPServer
import Logging
import NodeAPI
import Primitives
import QueueModel
import Settings

extension RouteList<AccountService> {
    package static var accounts: Self {
        var routes = Self()
        routes.add(API.listAccounts) { service, call, input in
            var list = try await service.listAccounts(input.query, of: call.caller.platform)
            list.accounts = list.accounts.map(call.shown)
            return list
        }
        routes.add(API.createAccount) { service, call, input in
            return try await call.change(
                "account created", input.body.limits.facts(of: input.body.name)
            ) {
                try await service.createAccount(input.body, of: $0, audit: $1)
            }
        }
        routes.add(API.showAccount) { service, call, input in
            call.shown(
                try await service.showAccount(input.parameters.name, of: call.caller.platform))
        }
        routes.add(API.updateAccount) { service, call, input in
            let name = input.parameters.name
            try await call.checkRights(to: input.body)
            let isKept = input.query.keepsPlatformAccess
            guard isKept == nil || input.body.platform != nil else {
                throw APIError.invalid("keep_platform_access needs platform")
            }
            let access = PlatformAccess(service: service, call: call, isKept: isKept)
            var facts = input.body.facts(of: name)
            facts["keep_platform_access"] = isKept.map { .string(String($0)) }
            return try await call.change("account changed", facts) {
                try await service.updateAccount(name, input.body, of: $0, access: access, audit: $1)
            }
        }
        routes.add(API.pauseAccount) { service, call, input in
            let (name, reason) = (input.parameters.name, input.body.reason ?? "")
            let by = await call.caller.name
            return try await call.change(
                "account paused", ["account": "\(name)", "reason": "\(reason)"]
            ) { try await service.pauseAccount(name, reason: reason, by: by, of: $0, audit: $1) }
        }
        routes.add(API.resumeAccount) { service, call, input in
            let name = input.parameters.name
            return try await call.change("account resumed", ["account": "\(name)"]) {
                try await service.resumeAccount(name, of: $0, audit: $1)
            }
        }
        routes.add(API.deleteAccount) { service, call, input in
            let (name, dropsMail) = (input.parameters.name, input.query.dropsMail ?? false)
            guard !call.rules.isDev || name.lowercased() != Settings.devAccount else {
                throw APIError(.forbidden, "posthouse dev needs this account")
            }
            let keeps = input.query.keepsSuppressions
            return try await call.change(
                keeps == true ? "account deleted, its suppressions kept" : "account deleted",
                ["account": "\(name)", "drop_mail": "\(dropsMail)"]
            ) {
                try await service.deleteAccount(
                    name, dropsMail: dropsMail, keepsSuppressions: keeps, of: $0, audit: $1)
            }
        }
        routes.add(API.showOwnAccount) { service, call, _ in
            guard let name = call.defaultAccount else {
                throw APIError(.noSuchAccount, "the caller has no account; see /v1/accounts")
            }
            return call.shown(try await service.showAccount(name))
        }
        return routes
    }

    package static var platforms: Self {
        var routes = Self()
        routes.add(API.listPlatforms) { service, call, _ in
            var list = PlatformsDocument()
            list.platforms = try await service.platforms(named: call.caller.platform)
            return list
        }
        routes.add(API.updatePlatform) { service, call, input in
            let name = input.parameters.name.lowercased()
            try await call.audit(
                "platform changed", ["platform": "\(name)", "request": "\(input.body.line)"]
            ) { try await service.updatePlatform(name, input.body, audit: $0) }
            return try await service.platforms(named: name).first ?? PlatformDocument()
        }
        return routes
    }
}

extension Call {
    /// `AccountService` checks what a platform states, together with the platform's limits.
    fileprivate func checkRights(to request: AccountRequest) async throws(APIError) {
        guard self.caller.platform == nil, await !self.has(.administer) else { return }
        let option = AccountOption.all.first {
            !$0.setter.includesOperators && request.options[$0.name] != nil
        }
        let history = request.usesDefaultHistory == true ? "default_history" : nil
        guard let name = option?.name ?? history ?? request.enables.map({ _ in "enable" }) else {
            return
        }
        throw APIError(.forbidden, "only the role admin can set \(name)")
    }

    /// Neither an account nor a platform learns the names of operators.
    fileprivate func shown(_ account: AccountDocument) -> AccountDocument {
        var account = account
        if self.isConfined { account.pause?.by = nil }
        if self.hasTestKey {
            // These describe real mail.
            account.results = AccountDocument.Results()
            account.queuedMessages = 0
            account.queuedBytes = 0
            account.pause?.reason = ""
            account.pause?.dailyAllowance = nil
        }
        return account
    }

    /// - Parameter work: gets the platform that asks, if one does.
    fileprivate func change(
        _ message: Logger.Message, _ facts: Logger.Metadata,
        _ work: (String?, AuditRow) async throws -> AccountDocument
    ) async throws -> AccountDocument {
        let account = try await self.audit(message, facts) { row in
            try await work(self.caller.platform, row)
        }
        return self.shown(account)
    }
}

extension AccountRequest {
    /// For the audit log.
    fileprivate func facts(of name: String) -> Logger.Metadata {
        var facts: Logger.Metadata = ["account": "\(name)"]
        guard case .object(let members) = self.json else { return facts }
        for member in members {
            facts[member.name] = .string(
                member.value.asText ?? member.value.bytes.utf8Text)
        }
        return facts
    }
}
