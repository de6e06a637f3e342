// SteeringOrder.swift - what a move or a limit does to the mail that it selects.
//
// Format    u8 kind; then the pool, the route and its group, or the count and its period in ms.

package import Primitives
package import SMTP

package enum SteeringOrder: Hashable, Sendable {
    case pool(String)
    /// `group` is the usual queue group of the route. If the route leads to the recipients' MX
    /// hosts, `group` is only what follows the domain.
    case route(String, group: String)
    case rate(AccountRate)

    /// Nil for a limit.
    package var target: MoveTarget? {
        switch self {
        case .pool(let name): .pool(name)
        case .route(let name, _): .route(name)
        case .rate: nil
        }
    }

    func encode(into writer: inout ByteWriter) {
        switch self {
        case .pool(let name):
            writer.u8(1)
            writer.string(name)
        case .route(let name, let group):
            writer.u8(2)
            writer.string(name)
            writer.string(group)
        case .rate(let rate):
            writer.u8(3)
            writer.varint(rate.count)
            writer.milliseconds(rate.per)
        }
    }

    init(from reader: inout ByteReader) throws(CodecError) {
        switch try reader.u8() {
        case 1: self = .pool(try reader.string())
        case 2: self = .route(try reader.string(), group: try reader.string())
        case 3:
            let count = try reader.count(atMost: Int(Int32.max))
            guard count > 0 else { throw .outOfRange("rate") }
            self = .rate(AccountRate(count: count, per: try reader.milliseconds()))
        case _: throw .unknown("kind of steering")
        }
    }
}
