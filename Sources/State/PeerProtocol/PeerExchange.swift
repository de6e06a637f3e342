// PeerExchange.swift - a request of one node to another about any topic, or its answer.
//
// Why       a feature that asks peers needs no frames of its own.

import Primitives

import struct NIOCore.ByteBuffer

package enum PeerExchange: Equatable, Sendable {
    case request(number: UInt64, topic: String, [UInt8])
    /// Nil: the node does not serve the topic.
    case answer(number: UInt64, [UInt8]?)

    package static let topicBytesMax = 64
    /// The size limit of a request, and of an answer.
    package static let bytesMax = 4 << 20

    func put(_ out: inout ByteBuffer) {
        switch self {
        case .request(let number, let topic, let bytes):
            out.putU64(number)
            out.putBool(false)
            out.putString(topic)
            out.putBlob(bytes)
        case .answer(let number, let bytes):
            out.putU64(number)
            out.putBool(true)
            out.putBool(bytes != nil)
            if let bytes { out.putBlob(bytes) }
        }
    }

    init(_ fields: inout PeerFields) throws(CodecError) {
        let number = try fields.u64()
        if try fields.bool() {
            self = .answer(
                number: number, try fields.bool() ? try fields.blob(atMost: Self.bytesMax) : nil)
        } else {
            self = .request(
                number: number, topic: try fields.string(atMost: Self.topicBytesMax),
                try fields.blob(atMost: Self.bytesMax))
        }
    }
}
