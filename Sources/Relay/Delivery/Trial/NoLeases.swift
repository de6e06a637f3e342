// NoLeases.swift - stands in for the node where Delivery carries no queued mail.
//
// Gives     a fixed share of connections to every destination. What it is told changes nothing.

import MailPolicy
import NIOCore
import NodeAPI
import Primitives
import QueueModel
import SMTP

final class NoLeases: LeaseSource {
    /// This closure gets the result of an unqueued message. Only its first call counts.
    private let ended: (@Sendable (Verdict?) -> Void)?
    private let connections: Int

    init(connections: Int = 1, ended: (@Sendable (Verdict?) -> Void)? = nil) {
        self.connections = connections
        self.ended = ended
    }

    var dotGuard: Duration? { nil }
    /// How long a destination waits for a source address.
    var sessionTimeout: Duration { .seconds(self.ended == nil ? 1 : 60) }

    func share(of destination: String) -> Int { self.connections }
    func takeConnection(to destination: String) -> Bool { true }
    func returnConnection(to destination: String) {}
    func requestConnections(to destination: String) {}
    func note(connections: Int, idle: Int) {}
    func suspend(destination: String, reply: Reply) { self.ended?(Verdict(.deferred, reply)) }
    func clearSuspension(destination: String) {}

    func settle(_ outcome: DeliveryOutcome) { self.ended?(outcome.verdicts.first?.verdict) }
    func giveBack(_ deliveries: [LeasedDelivery]) { self.ended?(nil) }
    func hold(_ recipient: UInt16, of delivery: DeliveryID) {}
    func giveBackReports(_ reports: [ReportID]) {}
    func waiveReport(_ report: ReportID) {}
    func validity(of delivery: LeasedDelivery) -> LeaseValidity {
        self.ended == nil ? .ended : .holds
    }
    func mayFinish(_ delivery: LeasedDelivery) -> Bool { self.ended != nil }
    func leaseTime(of delivery: LeasedDelivery) -> Duration { .zero }

    func routesEntirely(
        _ group: String, to destination: String, by table: RouteTable, on loop: any EventLoop,
        _ answer: @escaping @Sendable (Bool) -> Void
    ) { answer(false) }

    func readBody(
        of message: QueueID, on loop: any EventLoop,
        _ answer: @escaping (Result<MessageBody, BodyReadError>) -> Void
    ) { answer(.failure(.gone)) }

    func openBody(
        of message: QueueID, on loop: any EventLoop,
        _ answer: @escaping (Result<BodySource, BodyReadError>) -> Void
    ) { answer(.failure(.gone)) }

    func submitReport(
        _ report: ReportID, envelope: Envelope, destinations: [String], content: ByteBuffer,
        head: @escaping @Sendable (QueueID) -> ByteBuffer
    ) {}
}
