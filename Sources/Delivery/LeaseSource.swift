// LeaseSource.swift - the protocol through which Delivery uses the node's leases.
//
// The node's `DeliveryLeases` conforms; tests use a fake.

package import Cluster
package import MailQueue
package import NIOCore
package import Primitives
package import SMTP

/// `DeliveryLeases` documents these functions.
package protocol LeaseSource: AnyObject, Sendable {
    func settle(_ outcome: DeliveryOutcome)
    func giveBack(_ deliveries: [LeasedDelivery])
    func abandon(_ delivery: LeasedDelivery)
    func hold(_ recipient: UInt16, of delivery: DeliveryID)
    func giveBackReports(_ reports: [ReportID])
    func suspend(destination: String, reply: Reply)
    func clearSuspension(destination: String)
    func goesWhole(
        _ group: String, to destination: String, by table: RouteTable, on loop: any EventLoop,
        _ answer: @escaping @Sendable (Bool) -> Void)
    func share(of destination: String) -> Int
    func takeConnection(to destination: String) -> Bool
    func returnConnection(to destination: String)
    func requestConnections(to destination: String)
    func standing(of delivery: LeasedDelivery) -> LeaseStanding
    func mayFinish(_ delivery: LeasedDelivery) -> Bool
    var dotGuard: Duration? { get }
    var sessionTimeout: Duration { get }
    func readBody(
        of message: QueueID, on loop: any EventLoop,
        _ answer: @escaping (Result<MessageBody, BodyReadError>) -> Void)
    func openBody(
        of message: QueueID, on loop: any EventLoop,
        _ answer: @escaping (Result<BodySource, BodyReadError>) -> Void)
    func submitReport(
        _ report: ReportID, envelope: Envelope, destinations: [String], content: ByteBuffer,
        head: @escaping @Sendable (QueueID) -> ByteBuffer)
    func waiveReport(_ report: ReportID)
    func note(connections: Int)
    func note(_ fault: DeliveryFault?, of destination: String)
    func forgetFaults()
}

extension LeaseSource {
    package func note(_ fault: DeliveryFault?, of destination: String) {}
    package func forgetFaults() {}
}

extension DeliveryLeases: LeaseSource {}
