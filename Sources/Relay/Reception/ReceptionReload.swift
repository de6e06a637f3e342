// ReceptionReload.swift - applies new settings to running listeners, all or nothing.
//
// Order     1 Run every step that can fail: users, certificates, new ports.
//           2 Only then swap `SessionRules` and `ListenerTransport`, and close the removed ports.
// Keeps     the socket of a listener whose address is unchanged, so its backlog is not lost. Open
//           SMTP sessions keep their TLS settings, but new relay rules apply to them at once.

package import Admission
import Logging
package import NIOCore
import Networking
import OpenSSL
package import Primitives
package import Settings
import Synchronization

extension Reception {
    enum Limit {
        /// Maximum closed listeners whose SMTP sessions still get rule changes. Sessions of older
        /// listeners end within `relay.session_timeout`.
        static let retired = 64
    }

    /// A prepared reload that has not been applied yet.
    private struct Plan: Sendable {
        var rules: NodeRules
        /// In the order of the new settings; `transport` is nil for a port that is to be opened.
        var ports: [(port: Port, transport: ListenerTransport?)] = []
        var removed: [Port] = []
    }

    /// New limits apply to new SMTP sessions only. Relay rules, routes, users and filters also
    /// apply to open ones.
    ///
    /// - Parameter admission: prepared for the same settings.
    /// - Returns: the newly bound addresses. On `ReceptionFault` or `ListenFailure`, nothing has
    ///   changed.
    package func reload(
        _ settings: Settings, admission: AdmissionRules
    ) -> EventLoopFuture<[(address: IPAddress, port: Int)]> {
        let loop = self.loops[0]
        let plan: Plan
        do throws(ReceptionFault) {
            plan = try self.plan(settings, admission)
        } catch {
            return loop.makeFailedFuture(error)
        }
        let fresh = plan.ports.filter { $0.transport == nil }.map(\.port)
        return self.open(fresh).flatMapErrorThrowing { error in
            throw Self.explain(error, plan, fresh)
        }.flatMap { sockets in
            let contact = self.switchDovecot(to: plan.rules.dovecot)
            self.carryOut(plan, sockets, settings)
            return contact.map { sockets.map { ($0.address, $0.port) } }
        }
    }

    /// Takes each step of `reload` that can fail, and changes nothing.
    package func check(_ settings: Settings, admission: AdmissionRules) async throws {
        let plan = try self.plan(settings, admission)
        for (port, transport) in plan.ports where transport == nil {
            let place = port.settings.address
            guard let address = IPAddress(place.host) else { continue }
            let held = plan.removed.map(\.settings.address).filter { $0.port == place.port }
                .compactMap { IPAddress($0.host) }.filter { $0.isV4 == address.isV4 }
            if held.contains(where: { $0.isUnspecified || $0 == address }) { continue }
            if address.isUnspecified, !held.isEmpty {
                let others = (Interfaces.addresses ?? []).filter {
                    $0.isV4 == address.isV4 && !held.contains($0)
                }
                try await self.checkIsFree(port: place.port, at: others)
            } else {
                try await Listener.probe(address, port: place.port, on: self.loops[0])
            }
        }
    }

    /// A wildcard address cannot be tried while one of our listeners has the port. However,
    /// another program may have that port at one of the machine's other addresses.
    private func checkIsFree(port: Int, at addresses: [IPAddress]) async throws {
        for address in addresses {
            do {
                try await Listener.probe(address, port: port, on: self.loops[0])
            } catch let failure as ListenFailure where failure.label.text != "listen_in_use" {
                // Some addresses, such as link-local ones, can only be bound through the wildcard.
                continue
            }
        }
    }

    /// - Returns: done when a new Dovecot has been asked for its mechanisms.
    private func switchDovecot(to new: Dovecot?) -> EventLoopFuture<Void> {
        let old = self.state.withLock { state in
            defer { state.dovecot = new }
            return state.dovecot
        }
        let done = self.loops[0].makeSucceededVoidFuture()
        guard old !== new else { return done }
        old?.stop()
        self.admission.monitor.clear(.dovecot)
        return new?.start() ?? done
    }

    private func plan(
        _ settings: Settings, _ admission: AdmissionRules
    ) throws(ReceptionFault) -> Plan {
        var plan = Plan(rules: try self.rules(settings, admission))
        let clientCA = settings.relay.clientCA
        var rest = self.state.withLock { $0.ports }
        for listener in settings.listeners {
            guard let place = rest.firstIndex(where: { $0.settings.address == listener.address })
            else {
                let rules = SessionRules(settings, listener, plan.rules)
                plan.ports.append((try self.port(listener, rules, clientCA: clientCA), nil))
                continue
            }
            var port = rest.remove(at: place)
            let transport = try self.transport(of: port, as: listener, clientCA: clientCA)
            port.settings = listener
            plan.ports.append((port, transport))
        }
        plan.removed = rest
        return plan
    }

    /// The new TLS and PROXY configuration of a listener that stays open. Reuses unchanged parts.
    private func transport(
        of port: Port, as listener: Settings.Listener, clientCA: String
    ) throws(ReceptionFault) -> ListenerTransport {
        let old = port.settings
        var transport = port.context.currentTransport
        transport.isImplicit = listener.tls == .implicit
        if listener.tls != .off, old.certificate == listener.certificate, old.key == listener.key,
            self.state.withLock({ $0.clientCA }) == clientCA, let store = transport.certificates
        {
            do throws(OpenSSLError) {
                try store.check()
            } catch {
                throw ReceptionFault(detail: error.detail, remedy: error.remedy)
            }
        } else {
            transport.certificates = try self.certificates(listener, clientCA: clientCA)
        }
        if !listener.proxyProtocol {
            transport.proxy = nil
        } else if transport.proxy == nil || old.proxyTrusted != listener.proxyTrusted {
            transport.proxy = ProxyTrust(listener, log: self.log)
        }
        return transport
    }

    /// Explains a bind failure on a port that is held by a listener that this reload would close.
    private static func explain(_ error: any Error, _ plan: Plan, _ fresh: [Port]) -> any Error {
        guard let failure = error as? ListenFailure, failure.label.text == "listen_in_use" else {
            return error
        }
        for old in plan.removed {
            guard let port = old.socket?.port,
                fresh.contains(where: { $0.settings.address.port == port })
            else { continue }
            return ReceptionFault(
                detail: "\(failure.detail), by listener \(old.settings.address) which this reload "
                    + "would close",
                remedy: "Restart, or reload twice: first without either listener")
        }
        return error
    }

    private func carryOut(_ plan: Plan, _ sockets: [Listener], _ settings: Settings) {
        var sockets = sockets[...]
        var ports: [Port] = []
        for (port, transport) in plan.ports {
            var port = port
            if let transport {
                let old = port.context.currentTransport
                port.context.use(SessionRules(settings, port.settings, plan.rules))
                port.context.use(transport)
                self.follow(old.certificates, transport.certificates)
            } else {
                port.socket = sockets.popFirst()
                self.watch(port.context.currentTransport.certificates)
                self.log.notice(
                    "listener opened", metadata: ["listener": "\(port.settings.address)"])
            }
            ports.append(port)
        }
        for port in plan.removed {
            // Connections that the listener has already accepted continue normally.
            port.socket?.close().whenFailure { [log = self.log] error in
                log.error("listener not closed", metadata: ["reason": "\(plainText(of: error))"])
            }
            port.context.isRetired.store(true, ordering: .relaxed)
            port.context.currentTransport.certificates?.stop()
            self.log.notice("listener closed", metadata: ["listener": "\(port.settings.address)"])
        }
        let retired = self.state.withLock { state in
            state.ports = ports
            state.clientCA = settings.relay.clientCA
            state.retired = Array((state.retired + plan.removed).suffix(Limit.retired))
            return state.retired
        }
        for port in retired {
            port.context.use(SessionRules(settings, port.settings, plan.rules))
        }
    }

    /// The certificates of a listener after a reload: the same store, or another.
    private func follow(_ old: CertificateStore?, _ new: CertificateStore?) {
        if let new, new === old {
            if let event = new.reload() {
                Self.report(event, self.log)
            }
        } else {
            old?.stop()
            self.watch(new)
        }
    }
}
