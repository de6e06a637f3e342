// SimulatedNames.swift - the DNS as one node sees it: each domain has the host `mx.DOMAIN`.

import Delivery
import NIOCore
import Networking
import Primitives

/// `@unchecked Sendable`: touched by whoever has the timeline's turn.
struct SimulatedNames: @unchecked Sendable {
    /// The product's resolver gives up after this time.
    private static let timeout = TimeAmount.seconds(20)
    private static let latency = TimeAmount.milliseconds(2)

    let servers: MailServers
    let node: String

    private var sickness: Sickness? { self.servers.truth.world.sicknesses[self.node] }

    var service: NameService {
        var service = NameService(
            mx: { domain, loop, done in
                var records = [MXRecord(preference: 10, host: "mx.\(domain)")]
                if self.servers.hasBackups {
                    records.append(MXRecord(preference: 20, host: "mx.backup.\(domain)"))
                }
                let found = MXAnswer.records(records, secure: false)
                self.answer(found, denial: .noDomain, failure: MXAnswer.failed, on: loop, done)
            },
            addresses: { host, _, loop, done in
                let addresses = self.servers.allAddresses(of: String(host.trimmingPrefix("mx.")))
                let found = AddressAnswer.addresses(addresses, secure: false)
                self.answer(found, denial: .noDomain, failure: AddressAnswer.failed, on: loop, done)
            })
        service.findsNames = { $1(self.sickness != .dnsLying) }
        return service
    }

    private func answer<Answer: Sendable>(
        _ found: Answer, denial: Answer, failure: (DNSFailure) -> Answer, on loop: any EventLoop,
        _ done: @escaping @Sendable (Answer) -> Void
    ) {
        let isSilent = self.sickness == .dnsSilent
        let answer =
            isSilent
            ? failure(DNSFailure(.timeout, "no answer"))
            : self.sickness == .dnsLying ? denial : found
        loop.scheduleTask(in: isSilent ? Self.timeout : Self.latency) { done(answer) }
    }
}
