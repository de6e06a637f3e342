// MilterMacros.swift - facts about a session that filters read by sendmail's macro names.
//
// See       Docs/Reference/FilterProtocols.md#macros for the default lists.

package import Primitives
import SMTP

enum MilterMacro: String, Sendable {
    case hostname = "j"
    case version = "v"
    case client = "_"
    case queueID = "i"
    case daemonName = "{daemon_name}"
    case daemonAddress = "{daemon_addr}"
    case daemonPort = "{daemon_port}"
    case interfaceName = "{if_name}"
    case interfaceAddress = "{if_addr}"
    case clientAddress = "{client_addr}"
    case clientPort = "{client_port}"
    case clientName = "{client_name}"
    case clientPointer = "{client_ptr}"
    case clientResolve = "{client_resolve}"
    case tlsVersion = "{tls_version}"
    case cipher = "{cipher}"
    case cipherBits = "{cipher_bits}"
    case certificateSubject = "{cert_subject}"
    case mechanism = "{auth_type}"
    case user = "{auth_authen}"
    case senderAddress = "{mail_addr}"
    case senderHost = "{mail_host}"
    case senderMailer = "{mail_mailer}"
    case recipientAddress = "{rcpt_addr}"
    case recipientHost = "{rcpt_host}"
    case recipientMailer = "{rcpt_mailer}"

    /// With or without braces; nil for a macro that we do not have.
    init?(name: Substring) {
        let bare = name.filter { $0 != "{" && $0 != "}" }
        self.init(rawValue: bare.count == 1 ? String(bare) : "{\(bare)}")
    }

    static func usual(at stage: MilterStage) -> [MilterMacro] {
        switch stage {
        case .connect: Self.ofConnection
        case .hello: Self.ofTLS
        case .sender: Self.ofSender
        case .recipient: Self.ofRecipient
        case .endOfHeader, .endOfMessage: Self.ofMessage
        case .data, .unknown, .field, .body: []
        }
    }

    private static let ofConnection: [Self] = [
        .hostname, .version, .client, .daemonName, .daemonAddress, .daemonPort, .clientAddress,
        .clientPort, .clientName, .clientPointer, .clientResolve,
    ]
    private static let ofTLS: [Self] = [.tlsVersion, .cipher, .cipherBits, .certificateSubject]
    private static let ofSender: [Self] = [
        .mechanism, .user, .senderAddress, .senderHost, .senderMailer, .version,
    ]
    private static let ofRecipient: [Self] = [.recipientAddress, .recipientHost, .recipientMailer]
    private static let ofMessage: [Self] = [.queueID]
}

/// What the DNS says about a client's address (RFC 8601 §3).
package enum ClientName: Equatable, Sendable {
    /// The reverse name leads back to the address.
    case verified(String)
    case unverified(String)
    case missing
    /// The DNS did not answer.
    case unavailable

    package var verified: String? { if case .verified(let name) = self { name } else { nil } }

    var pointer: String {
        switch self {
        case .verified(let name), .unverified(let name): name
        case .missing, .unavailable: "unknown"
        }
    }

    fileprivate var result: String {
        switch self {
        case .verified: "OK"
        case .unverified: "FORGED"
        case .missing: "FAIL"
        case .unavailable: "TEMP"
        }
    }
}

/// The values of the macros. Those that are nil are not sent.
package struct MilterFacts: Sendable {
    package var hostname: String
    package var server: (address: IPAddress, port: UInt16)?
    package var client: (address: IPAddress, port: UInt16)?
    package var name = ClientName.missing
    package var tls: (version: String, cipher: String, bits: Int)?
    package var certificateSubject: String?
    package var mechanism: String?
    package var user: String?
    /// The client may relay without signing in.
    package var isTrusted = false
    package var sender: String?
    package var queueID: String?

    package init(hostname: String) { self.hostname = hostname }

    func value(of macro: MilterMacro, at event: MilterEvent) -> String? {
        switch macro {
        case .hostname, .daemonName, .interfaceName: self.hostname
        // rspamd shows its rules only a few macros. Filters decide nothing else by this one.
        case .version: "Posthouse \(Version.text)" + (self.isTrusted ? " (trusted client)" : "")
        case .client:
            "\(self.name.pointer) [\(self.client?.address.description ?? "unknown")]"
                + (self.name == .unverified(self.name.pointer) ? " (may be forged)" : "")
        case .queueID: self.queueID
        case .daemonAddress, .interfaceAddress: self.server?.address.description
        case .daemonPort: self.server?.port.description
        case .clientAddress: self.client.map { ($0.address.isV4 ? "" : "IPv6:") + "\($0.address)" }
        case .clientPort: self.client?.port.description
        case .clientName: self.name.verified ?? "unknown"
        case .clientPointer: self.name.pointer
        case .clientResolve: self.name.result
        case .tlsVersion: self.tls?.version
        case .cipher: self.tls?.cipher
        case .cipherBits: self.tls?.bits.description
        case .certificateSubject: self.certificateSubject
        case .mechanism: self.mechanism
        case .user: self.user
        case .senderAddress: self.sender
        case .senderHost: self.sender.map { String(Recipient(address: $0).domain) }
        case .senderMailer: self.sender.map { _ in "smtp" }
        case .recipientAddress, .recipientHost, .recipientMailer: Self.recipient(macro, event)
        }
    }

    /// For a refused recipient, sendmail gives the mailer "error", the enhanced code and the text.
    private static func recipient(_ macro: MilterMacro, _ event: MilterEvent) -> String? {
        guard case .recipient(let address, _, let refusal) = event else { return nil }
        if macro == .recipientMailer { return refusal == nil ? "smtp" : "error" }
        if let words = refusal?.split(separator: " ", maxSplits: 2), words.count == 3 {
            return String(words[macro == .recipientHost ? 1 : 2])
        }
        return macro == .recipientHost ? String(Recipient(address: address).domain) : address
    }
}
