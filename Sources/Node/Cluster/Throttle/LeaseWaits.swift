// LeaseWaits.swift - asks a node which of its leased deliveries are waiting, and why.
//
// The replicated queue knows only that a delivery is leased to a node. That node may be sending the
// message, or may be waiting, for example for a provider's rate limit. To show the difference to an
// operator, another node must ask the lease's holder.
//
// The query never fails. If the holder does not answer within a second, none of its deliveries is
// reported as waiting.
//
// Format    a request of the topic `lease-waits` is a row of delivery ids. The answer has the id,
//           the cause as text and the wait in milliseconds for each of those that waits.

package import NodeAPI
package import Primitives
package import QueueModel

extension PeerTopic {
    fileprivate static let leaseWaits = PeerTopic("lease-waits")
}

extension PeerRequests {
    func serveLeaseWaits(from observer: any ProviderObserver) {
        self.serve(.leaseWaits) { request, answer in
            var reader = ByteReader(request.bytes)
            var ids: Set<DeliveryID> = []
            do throws(CodecError) {
                while reader.remaining > 0 { ids.insert(try DeliveryID(from: &reader)) }
            } catch {
                return answer([])
            }
            observer.waits(of: ids) { waits in
                var writer = ByteWriter()
                for wait in waits {
                    wait.id.encode(into: &writer)
                    writer.string(wait.cause.rawValue)
                    writer.varint(UInt64(max(0, wait.time.inMilliseconds)))
                }
                answer(writer.bytes)
            }
        }
    }
}

extension NodeAccess {
    package func waits(of ids: [DeliveryID], on holder: NodeName) async -> [LeaseWait] {
        var writer = ByteWriter()
        for id in ids { id.encode(into: &writer) }
        var waits: [LeaseWait] = []
        do {
            let bytes = try await self.ask(holder, .leaseWaits, writer.bytes, timeout: .seconds(1))
            var reader = ByteReader(bytes)
            while reader.remaining > 0 {
                let id = try DeliveryID(from: &reader)
                let cause = WaitCause(rawValue: try reader.string()) ?? .throttled
                let time = Duration.milliseconds(try reader.count(atMost: 1 << 50))
                waits.append(LeaseWait(id: id, cause: cause, time: time))
            }
        } catch {
            return []
        }
        return waits
    }
}
