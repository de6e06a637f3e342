// ProxyCheck.swift - proxies that do not let this machine in.
//
// Gives     a warning for each. It asks no proxy for a host.
// Limits    `timeout` for each `batch` of proxies.

import NIOCore
import NIOPosix
import Networking
import NodeAPI
import Primitives
import Settings
import Tenants

enum ProxyCheck {
    private static let timeout = Duration.seconds(3)
    /// Well below the usual limit of open files.
    private static let batch = 256

    static func warnings(_ settings: Settings) -> [SettingsFault] {
        let proxies = settings.pools.flatMap(\.proxied).map(\.proxy).withoutDuplicates
        return proxies.slices(of: Self.batch).flatMap { batch in
            batch.map { ($0, Self.signIn(at: $0)) }
                .compactMap(Self.warning)
        }
    }

    private static func signIn(at proxy: Settings.Proxy) -> EventLoopFuture<Void> {
        Dialer.connect(
            through: (proxy.endpoint.host, proxy.endpoint.port),
            SOCKSHandshake(user: proxy.user, password: proxy.password, host: nil),
            timeouts: (Self.timeout, .zero), on: MultiThreadedEventLoopGroup.singleton.next()
        ) { _ in }.map { $0.close(promise: nil) }
    }

    private static func warning(
        _ proxy: Settings.Proxy, _ result: EventLoopFuture<Void>
    ) -> SettingsFault? {
        do {
            try result.wait()
            return nil
        } catch {
            return SettingsFault(
                what: "the proxy \(proxy) cannot be used: \(SOCKSFailure(error).detail)",
                remedy: "start it and let it allow this machine, or correct its [[pool]]")
        }
    }
}
