// SOCKSHandshake.swift - the client's side of SOCKS5, up to the first byte of the host.
//
// Takes     the proxy's bytes, in pieces of any size.
// Gives     bytes to send, then success or whose failure it is.
// Never     sockets, clocks: SOCKSHandler has those. Names: the node resolves them itself.
// Standard  RFC 1928 §3, §4, §6; RFC 1929. SwiftNIO's SOCKS client cannot send a password.

package import NIOCore
package import Primitives

package struct SOCKSFailure: Error, Hashable, Sendable {
    package enum Kind: Hashable, Sendable {
        /// The proxy failed before it learnt the host, so it would fail for every host.
        case unusable
        /// It has not tried this host, or does not say how that went.
        case declined
        /// It has tried, and the host refused or did not answer.
        case unreached
    }
    package var kind: Kind
    package var detail: String

    package init(_ kind: Kind, _ detail: String) { (self.kind, self.detail) = (kind, detail) }

    /// Any other error arose on the way to the proxy.
    package init(_ error: any Error) {
        self = error as? SOCKSFailure ?? SOCKSFailure(.unusable, DialFailure(error).detail)
    }
}

package struct SOCKSHandshake: Sendable {
    package enum Action: Equatable {
        case wait
        case send([UInt8])
        /// The bytes that remain are the host's.
        case finish
        case fail(SOCKSFailure)
    }
    private enum State { case awaitingMethod, awaitingSignIn, awaitingHost, finished }

    private var state = State.awaitingMethod
    /// Nil without a user.
    private let signIn: [UInt8]?
    private let request: [UInt8]?

    /// - Parameters:
    ///   - user: empty: none. It and `password` have at most 255 bytes each.
    ///   - host: nil: only find out whether the proxy lets us in.
    package init(user: String, password: String, host: (address: IPAddress, port: Int)?) {
        let counted = [user, password].flatMap { [UInt8($0.utf8.count)] + $0.utf8 }
        self.signIn = user.isEmpty ? nil : [1] + counted
        self.request = host.map { address, port in
            let head: [UInt8] = [5, 1, 0, address.isV4 ? 1 : 4]
            return head + address.bytes + [UInt8(port >> 8), UInt8(port & 0xFF)]
        }
    }

    /// A proxy that knows this node by its address may choose not to ask for the password.
    package var greeting: [UInt8] { self.signIn == nil ? [5, 1, 0] : [5, 2, 0, 2] }

    package var awaitsHost: Bool { self.state == .awaitingHost }

    /// Consumes at most one answer.
    package mutating func receive(_ bytes: inout ByteBuffer) -> Action {
        switch self.state {
        case .awaitingMethod:
            guard let answer = bytes.readBytes(length: 2) else { return .wait }
            return self.use(method: answer)
        case .awaitingSignIn:
            guard let answer = bytes.readBytes(length: 2) else { return .wait }
            return answer[1] == 0
                ? self.askForHost() : self.fail(.unusable, "it refuses the user or the password")
        case .awaitingHost: return self.readVerdict(&bytes)
        case .finished: return .wait
        }
    }

    private mutating func use(method answer: [UInt8]) -> Action {
        guard answer[0] == 5 else { return self.fail(.unusable, "it does not speak SOCKS5") }
        if answer[1] == 0 { return self.askForHost() }
        guard let signIn else {
            return self.fail(.unusable, "it wants a password, or does not allow this node")
        }
        guard answer[1] == 2 else {
            return self.fail(.unusable, "it takes no password, or does not allow this node")
        }
        self.state = .awaitingSignIn
        return .send(signIn)
    }

    private mutating func askForHost() -> Action {
        self.state = self.request == nil ? .finished : .awaitingHost
        return self.request.map(Action.send) ?? .finish
    }

    private mutating func readVerdict(_ bytes: inout ByteBuffer) -> Action {
        let head = Array(bytes.readableBytesView.prefix(5))
        guard head.count >= 2 else { return .wait }
        guard head[0] == 5 else { return self.fail(.declined, Self.garbled) }
        switch head[1] {
        case 0: break
        case 1: return self.fail(.declined, "the proxy reports a general failure")
        case 2: return self.fail(.declined, "the proxy's rules do not allow it")
        case 3: return self.fail(.unreached, "Network is unreachable")
        case 4: return self.fail(.unreached, "No route to host")
        case 5: return self.fail(.unreached, "Connection refused")
        case 6: return self.fail(.unreached, "Connection timed out")
        case 8: return self.fail(.declined, "the proxy does not support this family of addresses")
        case let code: return self.fail(.declined, "the proxy answers with code \(code)")
        }
        guard head.count == 5 else { return .wait }
        // The proxy's own address follows, as IPv4, name or IPv6, and its port.
        let lengths: [UInt8: Int] = [1: 4, 3: 1 + Int(head[4]), 4: 16]
        guard let length = lengths[head[3]] else { return self.fail(.declined, Self.garbled) }
        guard bytes.readSlice(length: 4 + length + 2) != nil else { return .wait }
        self.state = .finished
        return .finish
    }

    private static let garbled = "the proxy's answer is not SOCKS5"

    private mutating func fail(_ kind: SOCKSFailure.Kind, _ detail: String) -> Action {
        self.state = .finished
        return .fail(SOCKSFailure(kind, detail))
    }
}
