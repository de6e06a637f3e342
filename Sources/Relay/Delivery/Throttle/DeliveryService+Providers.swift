// DeliveryService+Providers.swift - what Delivery tells `posthouse why`.

import NIOCore
package import Networking
package import NodeAPI
package import QueueModel

extension DeliveryService: ProviderObserver {
    package func exchangers(of domain: String, _ answer: @escaping @Sendable (MXAnswer) -> Void) {
        let owner = self.loop(of: domain)
        owner.loop.execute { owner.names.mx(domain, owner.loop, answer) }
    }

    package func waits(
        of ids: Set<DeliveryID>, _ answer: @escaping @Sendable ([LeaseWait]) -> Void
    ) {
        let parts = self.loops.map { owner in
            owner.loop.submit {
                owner.providers.values.filter { $0.waiting > 0 }.flatMap {
                    $0.waits(of: ids, owner.now)
                }
            }
        }
        EventLoopFuture.reduce([], parts, on: self.loops[0].loop) { $0 + $1 }.whenSuccess(answer)
    }

    package func uses(of provider: String, _ answer: @escaping @Sendable ([SourceUse]) -> Void) {
        let owner = self.loop(of: provider)
        owner.loop.execute {
            answer(
                (owner.providers[provider]?.sendingIPs ?? []).map {
                    SourceUse(
                        source: $0.key.source, connections: UInt32(clamping: $0.connections.count),
                        share: UInt32(clamping: $0.share), hourly: $0.reachedRate)
                })
        }
    }
}
