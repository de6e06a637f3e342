// ServiceFault.swift - a service that does not work for a node, as peers are told of it.

package struct ServiceFault: Equatable, Sendable {
    package enum Service: Hashable, Sendable {
        case filter(name: String)
        case dovecot
        case webhook(name: String)
        case history
        /// A pool's proxy, by host and port.
        case proxy(name: String)
    }

    /// Faults of one node; of more, the newest are kept.
    package static let countMax = 17
    package static let reasonBytesMax = 300

    package let service: Service
    /// Includes the service's address.
    package let reason: String

    /// Keeps the start of `reason`, in printable ASCII.
    package init(_ service: Service, reason: String) {
        let kept = reason.utf8.prefix(Self.reasonBytesMax)
        self.service = service
        self.reason = String(
            decoding: kept.map { (0x20...0x7E).contains($0) ? $0 : 0x3F }, as: UTF8.self)
    }

}
