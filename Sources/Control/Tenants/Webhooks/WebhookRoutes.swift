// WebhookRoutes.swift - the handlers of the endpoints for webhooks.
//
// Never     writes a URL's user or path into the audit log, since they may hold secrets.
// Rule      each change of a webhook has one audit entry, whose summary begins with "webhook". The
//           entry has the fact `server` if the change sets the URL. `WebhookAuthors` reads them.

import API
import Cluster
import Directories
package import HTTPServer
import Logging
import Networking
import NodeAPI
import OpenSSL
import Primitives
package import QueueModel
import SMTP
import Settings
import Tables

extension RouteList<WebhookService> {
    package static var webhooks: Self {
        var routes = Self()
        routes.add(API.createWebhook) { service, call, input in
            try await service.createWebhook(call, input.body)
        }
        routes.add(API.listWebhooks) { service, call, input in
            try await service.listWebhooks(call, input.query)
        }
        routes.add(API.showWebhook) { service, call, input in
            let hook = try await service.webhook(call, input.parameters)
            return try await service.documents(of: [hook], for: call)[0]
        }
        routes.add(API.updateWebhook) { service, call, input in
            try await service.change(call, input.parameters, "webhook changed", url: input.body.url)
            { old in
                if input.body.setsDeclaredValue { try service.refuseIfDeclared(old) }
                var hook = old
                try await input.body.apply(to: &hook, service)
                return hook
            }
        }
        routes.add(API.deleteWebhook) { service, call, input in
            try await service.change(call, input.parameters, "webhook deleted") { old in
                if service.declared.entry(of: old) != nil { try service.refuseIfDeclared(old) }
                return nil
            }
        }
        routes.add(API.rotateWebhook) { service, call, input in
            try await service.rotateWebhook(call, input.parameters, input.body)
        }
        routes.add(API.testWebhook) { service, call, input in
            var attempt = try await service.test(service.webhookToOperate(call, input.parameters))
            if await !call.seesWebhookURLs { attempt.answer = nil }
            return attempt
        }
        routes.add(API.listWebhookAttempts) { service, call, input in
            var all = await service.attempts(of: try await service.webhook(call, input.parameters))
            if await !call.seesWebhookURLs {
                for index in all.attempts.indices { all.attempts[index].answer = nil }
            }
            return all
        }
        routes.add(API.skipWebhookEvent) { service, call, input in
            try await service.skipEvent(call, input.parameters, input.body)
        }
        routes.add(API.replayWebhook) { service, call, input in
            let now = SystemClock.wallTime()
            guard let since = try StatedTime.read(input.body.since, named: "since", at: now),
                since <= now
            else { throw APIError.invalid("since takes a past time") }
            return try await service.change(call, input.parameters, "webhook's events replayed") {
                old in
                var hook = old
                let time = max(since, WallTime(milliseconds: 1))
                hook.replay(after: try await service.replayStart(of: old, since: time))
                return hook
            }
        }
        return routes
    }
}

private struct WebhookSecret {
    let bytes = Secrets.randomBytes(32)

    var text: String { "whsec_" + Base64.text(self.bytes) }
}

extension WebhookService {
    fileprivate func webhook(_ call: Call, _ path: WebhookPath) async throws -> AccountWebhook {
        await self.node.readBarrierIfClustered()
        return try await self.webhook(path.id, of: call.account)
    }

    fileprivate func webhookToOperate(_ call: Call, _ path: WebhookPath) async throws
        -> AccountWebhook
    {
        let hook = try await self.webhook(call, path)
        if hook.isOperators { try await call.requireAdminForWebhook() }
        return hook
    }

    fileprivate func refuseIfDeclared(_ hook: AccountWebhook) throws(APIError) {
        guard let name = hook.declaration?.name else { return }
        let declared = self.declared
        guard let entry = declared.entry(of: hook), let settings = declared.settings else {
            throw APIError(.fromFile, "the settings no longer declare the webhook \(name)")
        }
        throw .declared("the webhook \(name)", at: entry.path, in: settings)
    }

    private static func facts(_ id: String, _ account: String, _ url: String?) -> Logger.Metadata {
        var facts: Logger.Metadata = ["id": "\(id)", "account": "\(account)"]
        facts["server"] = url.flatMap { WebURL($0, allowsUser: true) }.map { "\($0.server)" }
        return facts
    }

    fileprivate func createWebhook(_ call: Call, _ request: NewWebhookRequest) async throws
        -> WebhookDocument
    {
        let isForAllMail = request.isForAllMail == true
        let named = request.account ?? (isForAllMail ? call.account : call.defaultAccount)
        let account = try call.account(named: named)?.lowercased() ?? ""
        guard named != "" else {
            throw APIError.invalid("account is empty; name an account, or leave it out")
        }
        if account.isEmpty { try await call.requireAdminForWebhook() }
        let isForAll = named == nil || request.account == nil && call.wholePlatform != nil
        if isForAllMail, !isForAll {
            throw APIError.invalid("all_mail is for all accounts, but the request is for one")
        }
        if isForAll, !isForAllMail, try await self.hasCustomers(of: call.wholePlatform) {
            throw APIError.invalid(
                "the webhook would get the events of all customers; give account (--account), or "
                    + "all_mail (--all-mail) if you want that")
        }
        var options = request.options
        options.url = request.url
        let (id, secret) = ("wh_" + Base32.text(Secrets.randomWord() | 1 << 63), WebhookSecret())
        let facts = Self.facts(id, account, request.url)
        let hook = try await call.audit("webhook created", facts) { row in
            try await self.createWebhook(id, of: account, secret: secret.bytes, audit: row) {
                try await options.apply(to: &$0, self)
            }
        }
        var answer = WebhookDocument(hook, nil)
        answer.secret = secret.text
        return answer
    }

    /// - Parameter platform: nil for the customers of the whole cluster.
    private func hasCustomers(of platform: String?) async throws -> Bool {
        await self.node.readBarrierIfClustered()
        return try await self.node.readRows(AccountRow.self).all().contains { row in
            row.life == .active && (platform == nil ? !row.isOwn : row.platform == platform)
        }
    }

    fileprivate func change(
        _ call: Call, _ path: WebhookPath, _ message: Logger.Message, url: String? = nil,
        edit: (AccountWebhook) async throws -> AccountWebhook?
    ) async throws -> WebhookDocument {
        let old = try await self.webhookToOperate(call, path)
        let hook = try await call.audit(message, Self.facts(old.id, old.account, url)) { row in
            try await self.changeWebhook(old, audit: row, edit: edit)
        }
        return try await self.documents(of: [hook], for: call)[0]
    }

    /// Does nothing if the webhook has been deleted meanwhile.
    package func disable(
        _ hook: AccountWebhook, _ summary: String, stolenKey: String? = nil, _ call: Call
    ) async throws {
        let message: Logger.Message = "\(summary)"
        var facts = Self.facts(hook.id, hook.account, nil)
        facts["stolen_key"] = stolenKey.map { .string($0) }
        var row = await call.auditRow(message, facts)
        if row.keyID == stolenKey {
            // The caller has revoked its own key, and the cluster refuses that key's changes.
            row = AuditRow(
                time: row.time, serial: row.serial, node: row.node, action: row.action,
                summary: row.summary, by: row.by, client: row.client,
                facts: Dictionary(row.facts.map { ($0.name, $0.value) }) { first, _ in first })
        }
        do {
            _ = try await self.changeWebhook(hook, audit: row) { found in
                var changed = found
                changed.state = .disabled
                return changed
            }
        } catch let error as APIError where error.code == .noSuchWebhook {
            return
        }
        await call.audit(message, facts, as: row)
    }

    fileprivate func skipEvent(_ call: Call, _ path: WebhookPath, _ request: WebhookSkip)
        async throws -> WebhookDocument
    {
        let old = try await self.webhookToOperate(call, path)
        let id = try await self.eventToSkip(request.eventID, of: old)
        var facts = Self.facts(old.id, old.account, nil)
        facts["event_id"] = .string(id)
        let changed = try await call.audit("webhook's event skipped", facts) { row in
            try await self.changeWebhook(old, audit: row) { found in
                var hook = found
                hook.skip(id)
                return hook
            }
        }
        return try await self.documents(of: [changed], for: call)[0]
    }

    fileprivate func rotateWebhook(_ call: Call, _ path: WebhookPath, _ request: WebhookRotation)
        async throws
        -> WebhookDocument
    {
        let secret = WebhookSecret()
        let overlap = request.overlapMilliseconds ?? WebhookRotation.usualOverlapMilliseconds
        var answer = try await self.change(call, path, "webhook's secret rotated") { old in
            try self.refuseIfDeclared(old)
            var hook = old
            hook.oldSecret = overlap > 0 ? old.secret : nil
            hook.oldSecretEnd = SystemClock.wallTime() + .milliseconds(overlap)
            hook.secret = try await self.node.seal.seal(
                secret.bytes, for: AccountWebhook.table, old.key)
            return hook
        }
        answer.secret = secret.text
        return answer
    }

    fileprivate func listWebhooks(_ call: Call, _ query: WebhooksQuery) async throws
        -> WebhooksDocument
    {
        let account = try call.account(named: query.account)?.lowercased()
        await self.node.readBarrierIfClustered()
        if let account, try await self.node.platform(owning: account) == nil {
            try await self.accounts.require(account)
        }
        let scope = call.listedAccounts
        let owner = scope == nil ? account : nil
        let after = try query.after.map { text throws(APIError) in
            guard let end = text.lastIndex(of: ":"), let slot = Int(text[end...].dropFirst()),
                slot >= 0
            else {
                throw .invalid("after takes the `next` of a page")
            }
            return AccountWebhook.key(owner ?? String(text[..<end]), slot: slot)
        }
        let limit = query.limit ?? WebhooksQuery.usualLimit
        let rest = try await self.node.lastKnownRows(AccountWebhook.self)
            .all(prefix: owner.map { RowKey($0) } ?? RowKey())
            .filter { $0.account == account || scope?.lists($0.account) == true }
            .drop { hook in after.map { hook.key <= $0 } == true }
        let hooks = Array(rest.prefix(limit))
        var answer = WebhooksDocument()
        answer.webhooks = try await self.documents(of: hooks, for: call)
        if rest.count > limit {
            answer.next = hooks.last.map { "\($0.account):\($0.slot)" }
        }
        return answer
    }

    fileprivate func documents(of hooks: [AccountWebhook], for call: Call) async throws
        -> [WebhookDocument]
    {
        let seesURLs = await call.seesWebhookURLs
        let declared = self.declared
        return zip(hooks, try await self.progress(of: hooks)).map { row, progress in
            let hook = declared.resolved(row)
            var document = WebhookDocument(hook, progress.row)
            if declared.entry(of: hook)?.settings.url.basicAuth != nil {
                document.hasBasicAuth = true
            }
            if !seesURLs { document.url = hook.maskedURL }
            return document
        }
    }
}

extension Call {
    /// A URL's path and query may hold a token, and an endpoint's error page may repeat them. Only
    /// the webhook's owner and administrators see either.
    fileprivate var seesWebhookURLs: Bool {
        get async { await self.has(self.isConfined ? .operateAccount : .administer) }
    }

    /// The operator's webhook gets the events of all mail, and may reach any address.
    fileprivate func requireAdminForWebhook() async throws(APIError) {
        guard await !self.has(.administer) else { return }
        throw APIError(.forbidden, "a webhook without an account needs the role admin")
    }
}

extension AccountWebhook {
    package var maskedURL: String { WebURL(self.url, allowsUser: true)?.masked ?? "…" }
}

extension WebhookChange {
    private static let basicAuthBytesMax = 1000

    /// A `[[webhook]]` declares all values except the state and the description.
    fileprivate var setsDeclaredValue: Bool {
        [self.url, self.format, self.basicAuth].contains { $0 != nil }
            || [self.kinds, self.tags, self.lists, self.streams, self.domains].contains {
                $0 != nil
            }
    }

    fileprivate func apply(to hook: inout AccountWebhook, _ service: WebhookService) async throws {
        try await self.applyEndpoint(to: &hook, service)
        if let format {
            guard let known = WebhookFormat(rawValue: format.lowercased()) else {
                throw APIError.invalid("format takes \(WebhookFormat.rule)")
            }
            hook.format = known
        }
        if let description {
            guard description.utf8.count <= AccountWebhook.descriptionBytesMax,
                !description.hasControlCharacter
            else {
                throw APIError.invalid(
                    "description takes one line of \(AccountWebhook.descriptionBytesMax) bytes")
            }
            hook.description = description
        }
        try self.apply(to: &hook.filter)
        let kinds = hook.filter.kinds.compactMap { EventKind(label: $0) }
        if let why = hook.format.objection(to: kinds) { throw APIError.invalid("events: \(why)") }
        if let isEnabled { hook.state = isEnabled ? .enabled : .disabled }
    }

    private func applyEndpoint(to hook: inout AccountWebhook, _ service: WebhookService)
        async throws
    {
        let given = self.url.flatMap { WebURL($0, allowsUser: true) }
        if let url {
            if let why = service.objection(to: url, for: hook) {
                throw APIError.invalid("url: \(why)")
            }
            // Otherwise whoever may change the URL could have the password sent to them.
            let old = WebURL(hook.url)
            if old?.server != given?.server || old?.isSecure != given?.isSecure {
                hook.basicAuth = nil
            }
            hook.url =
                given?.userInfo.map { url.replacing("//\($0)@", with: "//", maxReplacements: 1) }
                ?? url
        }
        guard let text = self.basicAuth ?? given?.basicAuth else { return }
        guard text == given?.basicAuth ?? text else {
            throw APIError.invalid("basic_auth differs from the user and password in url")
        }
        hook.basicAuth = nil
        guard !text.isEmpty else { return }
        guard text.contains(":"), text.utf8.count <= Self.basicAuthBytesMax,
            !text.hasControlCharacter
        else {
            throw APIError.invalid(
                "basic_auth takes USER:PASSWORD, in one line of \(Self.basicAuthBytesMax) bytes")
        }
        hook.basicAuth = try await service.node.seal.seal(
            Array(text.utf8), for: AccountWebhook.table, hook.key)
    }

    func apply(to filter: inout WebhookFilter) throws(APIError) {
        // A row has the kinds' labels, so its `bounced` is only the late bounce. A client that
        // sends such a list back unchanged must not add the hard bounces by that.
        let kinds = self.kinds.flatMap { Set($0) == Set(filter.kinds) ? nil : $0 }?
            .flatMap { EventKind.selected(by: $0)?.map(\.label) ?? [$0] }
        try Self.read("events", kinds, "some of \(EventKind.labels)", into: &filter.kinds) {
            EventKind(label: $0)?.label
        }
        try Self.read("tags", self.tags, "NAME or NAME=VALUE", into: &filter.tags) { text in
            let isPlain = !text.hasControlCharacter
            return isPlain && !text.isEmpty && !text.hasPrefix("=") ? text : nil
        }
        try Self.read("lists", self.lists, MailList.rule, into: &filter.lists, MailList.name)
        try Self.read("streams", self.streams, MailStream.rule, into: &filter.streams) {
            MailStream(rawValue: $0.lowercased())?.rawValue
        }
        try Self.read("domains", self.domains, "domains", into: &filter.domains) {
            Syntax.domain(String($0.trimmingPrefix("@")))
        }
        guard filter.byteCount <= WebhookFilter.bytesMax else {
            throw .invalid(
                "events, tags, lists and domains take \(WebhookFilter.bytesMax) bytes together")
        }
    }

    private static func read(
        _ name: String, _ texts: [String]?, _ form: String, into values: inout [String],
        _ parse: (String) -> String?
    ) throws(APIError) {
        guard let texts else { return }
        guard texts.count <= WebhookFilter.entriesMax else {
            throw .invalid("\(name) takes \(WebhookFilter.entriesMax) entries at most")
        }
        values = []
        for text in texts {
            guard let value = parse(text) else {
                let shown = String(text.prefix(100)).debugDescription
                throw .invalid("\(name) takes \(form), not \(shown)")
            }
            if !values.contains(value) { values.append(value) }
        }
    }
}

extension WebhookDocument {
    fileprivate init(_ hook: AccountWebhook, _ progress: WebhookProgress?) {
        self.init()
        (self.id, self.account, self.url) = (hook.id, hook.account, hook.url)
        (self.description, self.created) = (hook.description, hook.createdAt.rfc3339)
        (self.kinds, self.tags) = (hook.filter.kinds, hook.filter.tags)
        (self.lists, self.domains) = (hook.filter.lists, hook.filter.domains)
        self.name = hook.declaration?.name
        self.streams = hook.filter.streams
        self.format = hook.format.rawValue
        self.hasBasicAuth = hook.basicAuth != nil
        self.skipped = hook.skipped
        self.isEnabled = hook.state == .enabled
        self.state =
            switch hook.state {
            case .enabled: progress?.failingSince == nil ? "active" : "failing"
            case .disabled: "disabled"
            case .gone: "gone"
            }
        self.waitingSince = progress?.waitingSince?.rfc3339
        self.failingSince = progress?.failingSince?.rfc3339
        self.failure = progress?.failingSince == nil ? nil : progress?.failure
        self.lostUntil = progress?.lostUntil?.rfc3339
        let overlaps = hook.oldSecret != nil && SystemClock.wallTime() < hook.oldSecretEnd
        self.oldSecretUntil = overlaps ? hook.oldSecretEnd.rfc3339 : nil
    }
}
