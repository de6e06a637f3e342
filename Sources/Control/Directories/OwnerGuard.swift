// OwnerGuard.swift - refuses a change that moves something out of an account as a side effect.
//
// The commands for accounts, `config apply`, the nodes' files and rollbacks all pass this check.
//
// - A client, a domain or a webhook moves only by a change that takes it from an account that
//   stays. Removing, renaming or sorting accounts states no move, and neither does a rollback.
// - An API key never leaves its account, because the account's people know its token.
// - No client leaves a paused account, because that would end its pause.
// - A client that can no longer send needs no account, so one change may remove both.
//
// See       Ownership; Docs/Internals/Access.md#changes-of-owner.

import API
package import Cluster
import MailQueue
import Primitives
package import QueueModel
package import Settings
import Tables

package struct OwnerGuard: Sendable {
    /// A refusal or a warning names at most this many moves.
    private static let namedMax = 10

    private let node: NodeAccess

    package init(_ node: NodeAccess) { self.node = node }

    /// Checks a change of the settings.
    ///
    /// - Returns: a line for each move, in one of the two lists.
    func review(_ new: Settings, over old: Settings, isRollback: Bool) async throws
        -> (refusals: [String], warnings: [String])
    {
        let accounts = try await self.node.readRows(AccountRow.self).all()
        let domains = try await self.node.readRows(SigningDomain.self).all()
        var before = Ownership(old, accounts)
        before.addDeclared(accounts)
        before.addDeclarations(of: old)
        before.addRows(try await self.node.readRows(APIKey.self).all(), domains)
        var after = Ownership(new, accounts)
        after.addDeclarations(of: new)
        after.addRows([], domains.filter { $0.provenance == .command })
        var refusals = isRollback ? Self.changedKinds(of: accounts, in: new) : []
        var warnings: [String] = []
        let byName = Dictionary(uniqueKeysWithValues: accounts.map { ($0.name, $0) })
        for move in try await self.relevant(before.moves(to: after), under: new) {
            let release = "store a change that keeps \(move.from) and only takes this from it"
            if let step = move.step(from: byName[move.from], release, isRollback: isRollback) {
                refusals.append("\(move.text); \(step)")
            } else {
                warnings.append("\(move.text), \(move.consequence)")
            }
        }
        return (Self.shortened(refusals), Self.shortened(warnings))
    }

    /// Checks a command that would store this row.
    package func check(_ row: AccountRow, over old: AccountRow?, under settings: Settings)
        async throws
    {
        guard row.options.hasClients || old?.options.hasClients == true else { return }
        let rows = try await self.node.readRows(AccountRow.self).all()
        let after = Ownership(settings, rows.filter { $0.name != row.name } + [row])
        let moves = try await self.relevant(
            Ownership(settings, rows).moves(to: after), under: settings)
        let byName = Dictionary(uniqueKeysWithValues: rows.map { ($0.name, $0) })
        let refusals = moves.compactMap { move in
            let release = "run posthouse account update \(move.from) \(move.object.option) ''"
            return move.step(from: byName[move.from], release, isRollback: false)
                .map { "\(move.text); \($0)" }
        }
        guard !refusals.isEmpty else { return }
        throw APIError(.accessNeedsChoice, Self.shortened(refusals).joined(separator: "\n"))
    }

    private static func changedKinds(of rows: [AccountRow], in settings: Settings) -> [String] {
        let declared = settings.accountOptions
        return rows.filter { $0.isDeclared && declared[$0.name]?.own == !$0.isOwn }.map {
            "the account \($0.name) would get own = \(!$0.isOwn); \(Ownership.Move.rollbackStep)"
        }
    }

    /// Leaves out the clients that cannot send under these settings.
    private func relevant(_ moves: [Ownership.Move], under settings: Settings) async throws
        -> [Ownership.Move]
    {
        guard !moves.isEmpty else { return [] }
        let logins = try await self.logins(under: settings)
        let allowed = settings.relay.allow + settings.listeners.flatMap { $0.allow ?? [] }
        func canSend(_ object: Ownership.Object) -> Bool {
            switch object {
            case .user(let name): logins?.contains(name) ?? true
            case .network(let range, .smtp):
                allowed.contains { $0.includes(range) || range.includes($0) }
            case .network, .localUser, .key, .domain, .webhook: true
            }
        }
        // Two accounts that name one client are a mistake even before that client can send.
        return moves.filter { $0.cause == .precedence || canSend($0.object) }
    }

    /// Returns the users in lower case, or nil if another program decides who signs in.
    private func logins(under settings: Settings) async throws -> Set<String>? {
        let relay = settings.relay
        guard relay.dovecot == nil, !relay.authAcceptsAny, relay.clientCA.isEmpty,
            settings.listeners.allSatisfy(\.xclientTrusted.isEmpty)
        else { return nil }
        var names = try await self.node.readRows(ClusterUser.self).all().map(\.name)
        if !relay.users.isEmpty {
            // Loading the settings reports a file that cannot be read.
            guard let file = try? UserFile(saved: FileAccess.system.read(relay.users)) else {
                return nil
            }
            names += file.users.map(\.name)
        }
        return Set(names.map { $0.lowercased() })
    }

    /// A client has one move for each submission method.
    private static func shortened(_ lines: [String]) -> [String] {
        let all = lines.withoutDuplicates
        let rest = all.count - Self.namedMax
        return all.prefix(Self.namedMax) + (rest > 0 ? ["and \(rest) more"] : [])
    }
}

extension Ownership.Move {
    fileprivate static let rollbackStep = "a rollback cannot do that, so use posthouse config edit"

    fileprivate var text: String {
        "\(self.object.text) would move from \(self.from) to "
            + (self.to.isEmpty ? "no account" : self.to)
    }

    fileprivate var consequence: String {
        self.to.isEmpty
            ? "and become unrestricted"
            : "without its pause and its suppression list; to copy the list, use posthouse "
                + "suppress export --account \(self.from)"
    }

    /// Returns what the operator must do instead, or nil if the move is allowed.
    ///
    /// - Parameter release: how to take the object from its account on purpose.
    fileprivate func step(from account: AccountRow?, _ release: String, isRollback: Bool) -> String?
    {
        if case .key = self.object {
            return "a token stays with its owner, so keep the name or generate a new token"
        }
        let ending = self.object.ending.map { "To end its access, first \($0). " } ?? ""
        if self.object.isClient, account?.pause != nil, self.cause != .precedence {
            return "that would end its pause. \(ending)To let it send, resume \(self.from) first"
        }
        switch self.cause {
        case .precedence:
            return "first take it from \(self.from), or declare \(self.to) after that account"
        case .declaration:
            return "name it in the new [[account]], or first take it away with account update"
        case .removal where account?.isDisabled == true:
            return "first run posthouse account update \(self.from) --enable, or account delete"
        case .removal:
            return "removing or renaming \(self.from) would end its restrictions and its "
                + "unsubscribes. \(ending)To go on without them, first \(release)"
        case .stated where isRollback:
            return Self.rollbackStep
        case .stated:
            guard case .domain = self.object, self.to.isEmpty else { return nil }
            return "first declare the domain a second time, without an account"
        }
    }
}

extension Ownership.Object {
    fileprivate var text: String {
        switch self {
        case .user(let name): "the user \(name)"
        case .localUser(let name, _): "the local user \(name)"
        case .network(let range, _): "the network \(range)"
        case .key(let id): "the API key \(id) (see posthouse key list)"
        case .domain(let name): "the domain \(name)"
        case .webhook(let name, _): "the webhook \(name)"
        }
    }

    /// How to stop such a client from sending.
    fileprivate var ending: String? {
        switch self {
        case .user: "remove the user (posthouse user remove)"
        case .network(_, .smtp): "take it out of relay.allow and the listeners' allow"
        case .network, .localUser, .key, .domain, .webhook: nil
        }
    }

    /// The option of `account update` that names such a client.
    fileprivate var option: String {
        switch self {
        case .user: "--users"
        case .localUser: "--local-users"
        case .network, .key, .domain, .webhook: "--networks"
        }
    }
}
