// NoLeases.swift - stands in for the node where Delivery carries no mail.
//
// Gives     one connection to every destination. What Delivery tells it changes nothing.

import MailPolicy
import MailQueue
import NIOCore
import NodeAPI
import Primitives
import SMTP

final class NoLeases: LeaseSource {
    var dotGuard: Duration? { nil }
    /// How long a destination waits for a source address.
    var sessionTimeout: Duration { .seconds(1) }

    func share(of destination: String) -> Int { 1 }
    func takeConnection(to destination: String) -> Bool { true }
    func returnConnection(to destination: String) {}
    func requestConnections(to destination: String) {}
    func note(connections: Int) {}
    func suspend(destination: String, reply: Reply) {}
    func clearSuspension(destination: String) {}

    func settle(_ outcome: DeliveryOutcome) {}
    func giveBack(_ deliveries: [LeasedDelivery]) {}
    func abandon(_ delivery: LeasedDelivery) {}
    func hold(_ recipient: UInt16, of delivery: DeliveryID) {}
    func giveBackReports(_ reports: [ReportID]) {}
    func waiveReport(_ report: ReportID) {}
    func validity(of delivery: LeasedDelivery) -> LeaseValidity { .ended }
    func mayFinish(_ delivery: LeasedDelivery) -> Bool { false }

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
