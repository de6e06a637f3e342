// ReportTokens.swift - tells which copy of which message a report or a link is about.
//
// Takes     the address that a report was sent to; the header fields that it returns; a link.
// Never     reads the history or waits for the node, so any thread may call it.
// See       Docs/Internals/History.md#feedback.

package import Cluster
package import Feedback
import Networking
import Primitives
import QueueModel
import SMTP
package import Settings
import Synchronization
import Tables

enum TokenFinding: Equatable, Sendable {
    case valid(ReportToken)
    case expired
    /// It stands where only our tokens do, and is none.
    case forged
    /// There is no sign of a token of ours.
    case absent
    /// This node does not have the cluster's secret yet.
    case notYet
}

package final class ReportTokens: Sendable {
    /// How many of a report's header fields, and of its addresses, are tried.
    static let triesMax = 16

    private struct State {
        var settings: FeedbackOptions
        var key: FeedbackKey?
        var rows: ResidentRows<AccountRow>?
        /// Counts the changes of the three above.
        var generation = 1
    }

    private let node: NodeAccess
    private let state: Mutex<State>
    /// Made when it is first needed after a change. Never iterated.
    private let index = Mutex<(generation: Int, accounts: [UInt64: AccountID])>((0, [:]))

    package init(_ node: NodeAccess, _ settings: Settings) {
        self.node = node
        self.state = Mutex(State(settings: FeedbackOptions(settings)))
        _ = node.tables.watch(FeedbackSecret.self) { [weak self] rows, _ in
            self?.change { $0.key = FeedbackKey(rows) }
        }
        _ = node.tables.watch(AccountRow.self) { [weak self] rows, _ in
            self?.change { $0.rows = rows }
        }
        self.use(settings)
    }

    package func use(_ settings: Settings) {
        let options = FeedbackOptions(settings)
        self.change { $0.settings = options }
        self.node.use(options)
    }

    private func change(_ edit: (inout State) -> Void) {
        self.state.withLock { state in
            edit(&state)
            state.generation += 1
        }
    }

    package var settings: Settings.Feedback { self.state.withLock { $0.settings.feedback } }

    var linkStart: String? { self.state.withLock { $0.settings.linkStart } }

    /// Nil until the cluster has its secret.
    package var key: FeedbackKey? { self.state.withLock { $0.key } }

    // MARK: Tokens.

    /// Judges the recipient of a report. Ask about the fixed addresses of `feedback.domain` first.
    ///
    /// - Parameter address: with its domain in lower case.
    func find(inAddress address: String) -> TokenFinding {
        let (settings, recipient) = (self.settings, Recipient(address: address))
        let isOperators = settings.isReturnDomain(recipient.domain)
        guard
            isOperators
                || settings.isOn && recipient.domain.hasPrefix(FeedbackOptions.ownDomainPrefix)
        else { return .absent }
        guard let key = self.key else { return .notYet }
        // A sender's return domain may also be that of another cluster, to which we relay.
        return key.token(recipient.local.utf8).map(self.judge) ?? (isOperators ? .forged : .absent)
    }

    /// Ours is the first field that we have written: any that a client has brought is below it.
    ///
    /// - Parameter values: of the returned fields `ReportToken.fieldName`, from the top.
    func find(inFields values: [String]) -> TokenFinding {
        guard !values.isEmpty else { return .absent }
        guard let key = self.key else { return .notYet }
        let tokens = values.prefix(Self.triesMax).compactMap {
            Self.words($0).first.flatMap { key.token($0) }
        }
        return tokens.first.map(self.judge) ?? .forged
    }

    private func judge(_ token: ReportToken) -> TokenFinding {
        token.hasExpired(at: SystemClock.wallTime(), lifetime: self.settings.lifetime)
            ? .expired : .valid(token)
    }

    private static func words(_ value: String) -> [Substring.UTF8View] {
        value.utf8.split { $0 <= 0x20 }
    }

    // MARK: What a token stands for.

    /// Whether the token was made for this address, as it was queued. Test what the history says.
    func fits(_ token: ReportToken, address: String, of account: AccountID) -> Bool {
        self.key?.fits(token, address: address, of: account) == true
    }

    /// What can be told of a token without the history. Its `address` is empty if the report has
    /// neither our header field nor the address. Nil: the same, or less, and the account is gone.
    ///
    /// - Parameters:
    ///   - values: as for `find(inFields:)`. Only they yield `list`, `original` and `sender`.
    ///   - addresses: those that the report names.
    func addressee(of token: ReportToken, fields values: [String], addresses: [String])
        -> Addressee?
    {
        guard let key = self.key else { return nil }
        for value in values.prefix(Self.triesMax) {
            if let copy = key.addressee(inField: Array(Self.words(value).dropFirst().joined())),
                (copy.message, copy.recipient) == (token.message, token.recipient),
                key.fits(token, address: copy.address, of: copy.account)
            {
                return copy
            }
        }
        guard let account = self.account(of: token, key) else { return nil }
        let address = addresses.prefix(Self.triesMax).first {
            key.fits(token, address: $0, of: account)
        }
        return Addressee(
            message: token.message, recipient: token.recipient, account: account,
            address: address ?? "")
    }

    private func account(of token: ReportToken, _ key: FeedbackKey) -> AccountID? {
        let state = self.state.withLock { $0 }
        return self.index.withLock { index in
            if index.generation < state.generation {
                let stored = (state.rows?.all() ?? []).filter { $0.life == .active }
                let declared = state.settings.accounts.keys.sorted().map(AccountID.own)
                let all =
                    [AccountID.noAccount, AccountID.forwarding] + declared + stored.map(\.id)
                index = (state.generation, Dictionary(all.map { (key.hash(of: $0), $0) }) { $1 })
            }
            return index.accounts[token.accountHash]
        }
    }

    /// False if the account has declined bounces by mail, or if the cluster has deleted it.
    func forwardsBounces(to account: AccountID) -> Bool {
        self.state.withLock { state in
            let options = state.rows?.options(of: account, declared: state.settings.accounts)
            return options.map { $0.forwardsBounces && $0.reports == .mail } ?? !account.isCustomer
        }
    }
}
