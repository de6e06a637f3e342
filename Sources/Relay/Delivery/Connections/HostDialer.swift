// HostDialer.swift - opens a connection's socket: directly, through a proxy, or to a local path.
//
// A failure ends the connection with a remedy that depends on whose fault it is. For example, a
// refused connection leads to the next host, but a broken proxy leads to another proxy.
//
// See       ProxySelector.

import NIOCore
import Networking
import QueueModel
import SMTP
import Settings

struct HostDialer {
    let connection: ClientConnection
    let contact: HostContact

    private var owner: DeliveryLoop { self.contact.owner }
    private var host: PlannedHost { self.contact.host }

    func dial(initializer: @escaping ChannelSetup) {
        self.contact.destination.handover.note(.connection)
        let routing = self.owner.routing
        if let path = self.host.socket {
            return self.dial(socket: path, initializer: initializer)
        }
        if let proxy = self.contact.proxy {
            return self.dial(through: proxy, initializer: initializer)
        }
        let source = self.contact.sendingIP.address ?? routing.source(for: self.host.address)
        Dialer.connect(
            to: self.host.address, port: self.host.port, from: source,
            timeout: self.contact.destination.key.isProbe
                ? ProbeRun.connectTime : routing.timeouts.connect,
            on: self.owner.loop, initializer: initializer
        ).assumeIsolated().whenFailure { error in
            let failure = DialFailure(error)
            // A local failure may be caused by the source address, so name its setting.
            let setting = self.contact.sendingIP.address == nil ? "delivery.source" : "pool"
            let from = failure.kind == .local ? source.map { " from \($0) (\(setting))" } : nil
            // The host is not at fault if a pool's address has just left this machine.
            let isGone =
                failure.kind == .local && self.owner.lacks(self.contact.sendingIP.address)
            if isGone { self.contact.sendingIP.opensFrom = self.owner.now + .seconds(1) }
            self.connection.leave(
                isGone ? .reconnect : .nextHost,
                FailureTable.reply(
                    at: .connect,
                    .lost("connect to \(self.host.place)\(from ?? ""): \(failure.detail)")))
        }
    }

    private func dial(
        socket path: String, initializer: @escaping ChannelSetup
    ) {
        Dialer.connect(
            toPath: path, timeout: self.owner.routing.timeouts.connect,
            on: self.owner.loop,
            initializer: initializer
        ).assumeIsolated().whenFailure { error in
            let text = "connect to \(path): \(DialFailure(error).detail)"
            self.connection.leave(.nextHost, FailureTable.reply(at: .connect, .lost(text)))
        }
    }

    private func dial(
        through proxy: Settings.Proxy, initializer: @escaping ChannelSetup
    ) {
        proxy.connect(
            to: self.host, timeout: self.owner.routing.timeouts.connect,
            on: self.owner.loop,
            initializer: initializer
        ).assumeIsolated().whenComplete { result in
            switch result {
            case .success:
                self.owner.proxies.note(
                    reached: self.contact.destination.name, through: proxy)
            case .failure(let error): self.failed(SOCKSFailure(error), through: proxy)
            }
        }
    }

    private func failed(_ failure: SOCKSFailure, through proxy: Settings.Proxy) {
        let text =
            failure.kind == .unusable
            ? "the proxy \(proxy) cannot be used: \(failure.detail)"
            : "connect to \(self.host.place) through \(proxy): \(failure.detail)"
        self.connection.transcribeOpening(text)
        // Mail waits for a proxy. A trial must end, so it goes on as if the host had failed.
        guard failure.kind != .unusable || self.owner.trial != nil else {
            self.owner.proxies.note(outage: failure.detail, of: proxy)
            return self.connection.leave()
        }
        let isProxys = self.owner.proxies.note(
            missed: self.contact.destination.name, through: proxy,
            SOCKSFailure(failure.kind, "\(self.host.place): \(failure.detail)"))
        let destination = self.contact.destination
        guard !self.connection.hasEnded,
            !destination.proxies.miss(self.host, through: proxy, at: destination)
        else {
            self.owner.trial?.note("failed: \(text)")
            return self.connection.leave()
        }
        if isProxys { destination.proxies.excuseHosts() }
        self.connection.leave(.nextHost, FailureTable.reply(at: .connect, .lost(text)))
    }
}
