// HostFinder.swift - runs the DNS queries for a HostPlan.
//
// Takes     a target; answers of the resolver.
// Gives     one HostPlanResult, on the loop that asked.
// Never     runs two queries at once for an exchanger, or more than `HostPlan.Limit.exchangers`.
// See       HostVerdict (what follows from the result).

package import NIOCore
package import Networking
package import Primitives
import SMTP
import Synchronization

/// The resolver as closures. Each calls back once on the given loop, possibly synchronously.
package struct NameService: Sendable {
    package typealias AddressLookup =
        @Sendable (String, _ ipv6: Bool, any EventLoop, @escaping @Sendable (AddressAnswer) -> Void)
        -> Void
    package typealias MXLookup =
        @Sendable (String, any EventLoop, @escaping @Sendable (MXAnswer) -> Void) -> Void

    package var mx: MXLookup
    package var addresses: AddressLookup
    /// Addresses of a host that an unsigned MX record names.
    package var unsignedAddresses: AddressLookup
    /// Addresses of a host that a route names.
    package var host: AddressLookup
    /// Checks whether all DNS servers agree that a record does not exist.
    package var absence:
        @Sendable (Absence, any EventLoop, @escaping @Sendable (AbsenceAnswer) -> Void) -> Void
    /// The PTR names of an address.
    package var reverse:
        @Sendable (IPAddress, any EventLoop, @escaping Resolver.TextAnswer) -> Void = {
            $2(.success([]))
        }
    /// The TXT records of a name.
    package var texts: @Sendable (String, any EventLoop, @escaping Resolver.TextAnswer) -> Void = {
        $2(.success([]))
    }
    /// Whether the resolver finds any name. If not, its denials say nothing about a domain.
    package var findsNames: @Sendable (any EventLoop, @escaping @Sendable (Bool) -> Void) -> Void =
        { $1(true) }
    /// Clears cached answers.
    package var forget: @Sendable () -> Void = {}
    /// Clears the cached addresses of one host.
    package var forgetHost: @Sendable (String) -> Void = { _ in }

    /// Uses one lookup for all host names and treats every negative answer as confirmed.
    package init(mx: @escaping MXLookup, addresses: @escaping AddressLookup) {
        self.mx = mx
        self.addresses = addresses
        self.unsignedAddresses = addresses
        self.host = addresses
        self.absence = { $2(.agreed) }
    }

    package init(_ resolver: Resolver) {
        let known = KnownNames(resolver)
        self.mx = { known.mx($0, on: $1, $2) }
        self.findsNames = { known.findsAny(on: $0, $1) }
        self.addresses = { resolver.addresses($0, ipv6: $1, on: $2, $3) }
        self.unsignedAddresses = { resolver.addresses(behindUnsigned: $0, ipv6: $1, on: $2, $3) }
        self.host = { resolver.host($0, ipv6: $1, on: $2, $3) }
        self.absence = { resolver.absence(of: $0.what, $0.name, on: $1, $2) }
        self.reverse = { resolver.names(of: $0, on: $1, $2) }
        self.texts = { resolver.texts($0, on: $1, $2) }
        self.forget = { resolver.forget() }
        self.forgetHost = { resolver.forget(host: $0) }
    }
}

/// Names that must exist: a root server's, and for closed networks the domain that was last found.
private final class KnownNames: Sendable {
    private let resolver: Resolver
    private let domain = Mutex<String?>(nil)

    init(_ resolver: Resolver) { self.resolver = resolver }

    func mx(_ name: String, on loop: any EventLoop, _ body: @escaping @Sendable (MXAnswer) -> Void)
    {
        self.resolver.mx(name, on: loop) { answer in
            if case .records = answer { self.domain.withLock { $0 = name } }
            body(answer)
        }
    }

    func findsAny(on loop: any EventLoop, _ body: @escaping @Sendable (Bool) -> Void) {
        self.resolver.addresses(behindUnsigned: "a.root-servers.net", ipv6: false, on: loop) {
            root in
            if case .addresses = root { return body(true) }
            guard let domain = self.domain.withLock({ $0 }) else { return body(false) }
            self.resolver.mx(domain, on: loop) { answer in
                if case .records = answer { body(true) } else { body(false) }
            }
        }
    }
}

/// One search. `@unchecked Sendable`: confined to `loop`, where all answers arrive.
final class HostFinder: @unchecked Sendable {
    private let names: NameService
    private let loop: any EventLoop  // existential: any group's loop, once per search
    private let relayIdentity: RelayIdentity
    private let ipv6: Bool
    private let isAbsolute: Bool
    private var generator: Generator
    private var answers: [AddressAnswer?] = []
    private var open = 0
    /// Why a negative answer could not be confirmed.
    private var dispute: String?
    private let done: (HostPlanResult) -> Void

    /// Starts the search. `done` is called once, synchronously if no query is needed.
    @discardableResult
    init(
        _ target: Target, isAbsolute: Bool, routing: Routing, names: NameService, seed: UInt64,
        on loop: any EventLoop, _ done: @escaping (HostPlanResult) -> Void
    ) {
        self.names = names
        self.loop = loop
        self.relayIdentity = routing.relayIdentity
        self.ipv6 = routing.ipv6
        self.isAbsolute = isAbsolute
        self.generator = Generator(seed: seed)
        self.done = done
        switch target {
        case .address(let address, let port):
            done(Self.direct(address, port, routing))
        case .socket(let path):
            var host = PlannedHost(name: "localhost", address: IPAddress(v4: 0x7F00_0001), port: 0)
            host.socket = path
            done(.hosts([host]))
        case .host(let host, let port): self.lookUp(host: host, port: port)
        case .exchangers(let domain, let port):
            names.mx(domain, loop) { self.lookUp(routed: domain, port: port, $0) }
        case .domain(let domain, let port):
            let isServed = routing.servedDomains?.pattern(of: domain) != nil
            names.mx(domain, loop) { answer in
                let plan = HostPlan(
                    domain: domain, port: port, answer: answer, isServed: isServed,
                    relayIdentity: self.relayIdentity,
                    generator: &self.generator)
                let isUnsigned = if case .records(_, false) = answer { true } else { false }
                self.lookUp(plan, isUnsigned: isUnsigned)
            }
        }
    }

    private static func direct(
        _ address: IPAddress, _ port: Int, _ routing: Routing
    ) -> HostPlanResult {
        if routing.relayIdentity.isEndpoint(address, port: port) {
            return HostPlan.comesBack("\(address)", isRoute: true)
        }
        return .hosts([PlannedHost(name: "[\(address)]", address: address, port: port)])
    }

    private func lookUp(host: String, port: Int) {
        let plan = HostPlan(host: host, port: port)
        let name = self.isAbsolute ? host + "." : host
        self.names.host(name, self.ipv6, self.loop) { self.finish(plan, [$0]) }
    }

    private func lookUp(routed domain: String, port: Int, _ answer: MXAnswer) {
        let records: [MXRecord]
        switch answer {
        case .records(let found, _): records = found
        case .null: records = []
        // The implicit MX (RFC 5321 §5.1), which may be in /etc/hosts.
        case .noRecords, .noDomain: return self.lookUp(host: domain, port: port)
        case .failed(let failure):
            let text = "MX of \(domain): \(failure.reason)"
            return self.done(.deferred(Reply(451, EnhancedCode(4, 4, 3), text)))
        }
        self.lookUp(
            HostPlan(
                routed: domain, port: port, records: records, relayIdentity: self.relayIdentity,
                generator: &self.generator))
    }

    private func lookUp(_ plan: HostPlan, isUnsigned: Bool = false) {
        if let verdict = plan.verdict {
            self.end(verdict)
            return
        }
        self.answers = Array(repeating: nil, count: plan.exchangers.count)
        self.open = plan.exchangers.count
        let addresses = isUnsigned ? self.names.unsignedAddresses : self.names.addresses
        for (index, exchanger) in plan.exchangers.enumerated() {
            addresses(exchanger.host, self.ipv6, self.loop) { answer in
                self.answers[index] = answer
                self.open -= 1
                if self.open == 0 { self.finish(plan, self.answers.map { $0 ?? .noRecords }) }
            }
        }
    }

    private func finish(_ plan: HostPlan, _ answers: [AddressAnswer]) {
        self.end(
            plan.result(
                answers, relayIdentity: self.relayIdentity, ipv6: self.ipv6,
                generator: &self.generator))
    }

    /// A negative answer counts only if all DNS servers agree, because one may lack data.
    private func end(_ result: HostPlanResult) {
        guard case .absent(let reply, let absences) = result, !absences.isEmpty else {
            self.done(result)
            return
        }
        self.open = absences.count
        for absence in absences {
            self.names.absence(absence, self.loop) { answer in
                if case .disputed(let why) = answer { self.dispute = self.dispute ?? why }
                self.open -= 1
                guard self.open == 0 else { return }
                if let why = self.dispute { return self.done(self.disputed(reply, why)) }
                self.names.findsNames(self.loop) { finds in
                    let why = "the DNS servers deny other names too"
                    self.done(finds ? .absent(reply, []) : self.disputed(reply, why))
                }
            }
        }
    }

    private func disputed(_ reply: Reply, _ why: String) -> HostPlanResult {
        let hint = self.ipv6 ? "" : " (delivery.ipv6 is false)"
        return .deferred(
            Reply(
                451, EnhancedCode(4, 4, 3),
                "\(reply.lines.joined(separator: " ")), but \(why)\(hint)"))
    }
}
