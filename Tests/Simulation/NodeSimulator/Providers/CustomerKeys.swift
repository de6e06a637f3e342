// CustomerKeys.swift - tells Delivery which customer's DKIM key has signed a message.
//
// The product signs in tasks on its own threads, which a simulation cannot schedule. The providers
// know their customers without reading a signature, so these keys add no field to a message.

import Charges
import DKIM
import NIOCore
import NodeAPI
import OpenSSL
import Primitives
import QueueModel
import Settings

@testable import Delivery

/// `@unchecked Sendable`: touched by whoever has the timeline's turn.
struct CustomerKeys: MessageSigner, @unchecked Sendable {
    let providers: Providers
    let truth: Truth

    var checksDNS: Bool { true }

    func attach(to delivery: DeliveryService) {
        for loop in delivery.loops { loop.signer = self }
    }

    func obstacle(for origin: MailOrigin, _ signing: Settings.Signing) -> UnsignedReason? { nil }

    func sign(_ job: Signer.Job, body: MessageBody?, _ answer: @escaping Signer.Answer) {
        let recipient = self.truth.places[job.message].map { self.truth.mail[$0].recipients[0] }
        let customer = recipient.flatMap { self.providers.customer(of: $0.address) }
        let author = Author(domain: customer?.signingDomain)
        var choice = KeyChoice(reason: customer == nil ? .noKey : nil)
        choice.keys = self.newestKey(for: author).map { [$0] } ?? []
        answer(.success(Signatures(author: .success(author), choice: choice, settings: .init())))
    }

    func sign(_ job: Signer.Job, changedTo body: MessageBody, _ answer: @escaping Signer.Answer) {
        self.sign(job, body: body, answer)
    }

    func keepForRetry(_ message: QueueID) {}

    func newestKey(for author: Author) -> KnownKey? {
        author.domain.flatMap { KeyName(domain: $0, selector: "s") }.map {
            KnownKey($0, kind: .rsa, fingerprint: [1, 2, 3])
        }
    }

    func publicKey(of key: KnownKey, for account: String?) -> [UInt8]? { nil }

    func isGone(_ key: KnownKey, on loop: any EventLoop) -> EventLoopFuture<Bool?> {
        loop.submit { !self.providers.hasDKIMRecord(key.name.domain) }
    }
}
