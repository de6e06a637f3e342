// Principal.swift - who hands in a message, by whichever way.
//
// A way in states what it has proved about its client. `AdmissionPolicy.identify` adds the account.

package import Primitives
package import SMTP
import Settings

/// A user of this machine, as the kernel names it.
package struct LocalUser: Equatable, Sendable {
    package let id: UInt32
    package let name: String
    /// The user may have a name, but the user database has not answered.
    let hasFailedLookup: Bool

    /// - Parameter name: nil if its lookup has failed.
    package init(id: UInt32, name: String?) {
        self.id = id
        self.name = name ?? "uid \(id)"
        self.hasFailedLookup = name == nil
    }
}

/// An API key, as rules and events name it.
package struct KeyIdentity: Equatable, Sendable {
    package let name: String
    package let id: String

    package init(name: String, id: String) {
        self.name = name
        self.id = id
    }

    /// The form that events and the audit log use.
    package var text: String { "\(self.name) (key \(self.id))" }
}

package struct Principal: Sendable {
    package typealias Submitter = (user: String?, origin: MessageOrigin?)

    /// Where mail from `sendmail` comes from, for accounts and filters.
    package static let localAddress = IPAddress(v4: 0x7F00_0001)

    package let wayIn: SubmissionMethod
    /// Nil if no network has carried the message.
    package let caller: Caller?
    package private(set) var localUser: LocalUser?
    /// Who has signed in over SMTP.
    package private(set) var user: String?
    /// Where an SMTP client has connected.
    package private(set) var listener: ListenerPolicy?
    /// The address of an SMTP client is in `relay.allow`, or in its listener's `allow`.
    package private(set) var isTrusted = false
    /// Whether it may send to any domain. Only such mail is rewritten, repaired and signed.
    package private(set) var mayRelay = true
    package private(set) var hasToken = false
    /// The name of an operator who has signed in through a proxy.
    package var person: String?
    /// The API key that the client has proved, over HTTP or SMTP.
    package var key: KeyIdentity?
    /// The account of the client's key, by HTTP or SMTP. It wins over any match by network.
    package private(set) var keyAccount: String?
    /// If set, the key counts only for this account, and for no later one of its name.
    package var expectedAccount: AccountID?
    /// The key is for trying things: its mail never leaves.
    package private(set) var isTest = false
    /// The stream of the client's key; see `stream`.
    package var keyStream: StreamMark?
    /// The stream of the user who has signed in with a password.
    package var userStream: StreamMark?
    /// The message is the relay's own report. It must not be refused in its turn.
    package private(set) var isRelay = false
    /// It sends a message of this account again.
    private(set) var resendsFor: AccountID?
    /// A resend is queued under its original's user and client, if routes select by those.
    package var submitter: Submitter?
    /// It acts for a customer, which must not learn operators' names or addresses.
    private(set) var isHiddenOperator = false
    /// The client's account, or why it must not send; see `AdmissionPolicy.identify`.
    var identified: Result<Account?, AdmissionRefusal> = .success(nil)

    package var account: Account? {
        if case .success(let account) = self.identified { account } else { nil }
    }

    private init(_ wayIn: SubmissionMethod, _ caller: Caller?) {
        self.wayIn = wayIn
        self.caller = caller
    }

    package init(
        smtp caller: Caller, user: String?, isTrusted: Bool, at listener: ListenerPolicy? = nil
    ) {
        self.init(.smtp, caller)
        (self.user, self.isTrusted, self.listener) = (user, isTrusted, listener)
        self.mayRelay = isTrusted || user != nil
    }

    /// A caller that the HTTP port has permitted to send.
    package init(
        http address: IPAddress?, localUser: LocalUser?, hasToken: Bool, key: KeyIdentity? = nil
    ) {
        self.init(.http, address.map { Caller($0) })
        (self.localUser, self.hasToken, self.key) = (localUser, hasToken, key)
    }

    package init(sendmail localUser: LocalUser?) {
        self.init(.sendmail, nil)
        self.localUser = localUser
    }

    /// The client has proved a key of this account.
    package mutating func bind(to account: String, isTest: Bool) {
        (self.keyAccount, self.isTest) = (account, isTest)
    }

    /// The new message belongs where the original did, whoever asks for it.
    package mutating func resend(for account: AccountID, isTest: Bool) {
        self.resendsFor = account
        self.isHiddenOperator = self.keyAccount == nil && account.isCustomer
        if self.keyAccount != account.name { self.keyAccount = account.customerName }
        self.isTest = isTest
        self.keyStream = nil
    }

    /// The stream of its messages that state none. A resent message has that of its original.
    package var stream: StreamMark? {
        guard self.resendsFor == nil else { return nil }
        return self.keyStream ?? self.userStream ?? self.account?.stream
    }

    /// The account whose domains bind it. Test mail never leaves, so it may be from any domain.
    package var sendingAccount: Account? { self.isTest ? nil : self.account }

    /// The relay, when it reports on this principal's message.
    package var reporting: Principal {
        var relay = self
        (relay.isRelay, relay.identified) = (true, .success(nil))
        return relay
    }

    /// The client's own address; nil if a balancer hides it.
    package var address: IPAddress? {
        guard self.wayIn != .sendmail else { return Self.localAddress }
        return self.caller?.mayBeTrusted == true ? self.caller?.address : nil
    }

    /// For the log and for filters; nil if only its address is known.
    package var name: String? {
        // The prefix keeps a person from matching the rules for an SMTP user of the same name.
        let person = self.person.map { "sso:\($0)" }
        let own = self.user ?? self.key?.text ?? person
        return own ?? self.localUser?.name ?? (self.hasToken ? "token" : nil)
    }

    /// What the condition `users` of a rule is compared with. A key matches by its name and by its
    /// id, with every submission method.
    var userPattern: UserPattern? {
        if let key { return UserPattern(user: key.name, alias: key.id) }
        return self.name.map { UserPattern(user: $0) }
    }

    /// Nil unless the local user cannot be told: it must not evade a setting that names it.
    func refusalOfUnknownUser(neededBy setting: String) -> Reply? {
        if self.localUser?.hasFailedLookup == true {
            return Reply(
                451, EnhancedCode(4, 3, 0),
                "The lookup of the local user's name has failed, which \(setting) needs")
        }
        // The kernel forgets the user of a connection that is closed.
        guard self.wayIn == .http, self.name == nil else { return nil }
        return Reply(
            550, EnhancedCode(5, 7, 1),
            "The local user is not known, which \(setting) needs; "
                + "keep the connection open until the answer")
    }

    /// Without an account or a signed-in user, each origin takes its own turns in delivery.
    package var origin: MessageOrigin {
        self.submitter?.origin
            ?? MessageOrigin(
                self.wayIn, address: self.isHiddenOperator ? nil : self.caller?.address,
                localUser: self.localUser?.name)
    }
}
