// ProviderUse.swift - asks the peers what they use of a provider's limits, for `posthouse why`.

import Primitives

import struct NIOCore.ByteBuffer
package import struct NodeAPI.SourceUse

package enum ProviderUse: Equatable, Sendable {
    case question(request: UInt64, provider: String)
    case answer(request: UInt64, [SourceUse])

    package static let providerBytesMax = 1024
    package static let sourcesMax = 256
    private static let sourceBytesMax = 64

    func put(_ out: inout ByteBuffer) {
        switch self {
        case .question(let request, let provider):
            out.putU64(request)
            out.putBool(false)
            out.putString(provider)
        case .answer(let request, let uses):
            invariant(uses.count <= Self.sourcesMax, "an answer has a limited number of sources")
            out.putU64(request)
            out.putBool(true)
            out.putVarint(uses.count)
            for use in uses {
                out.putString(use.source)
                for number in [use.connections, use.share, use.hourly] { out.putU32(number) }
            }
        }
    }

    init(_ fields: inout PeerFields) throws(CodecError) {
        let request = try fields.u64()
        guard try fields.bool() else {
            self = .question(
                request: request, provider: try fields.string(atMost: Self.providerBytesMax))
            return
        }
        var uses: [SourceUse] = []
        for _ in 0..<(try fields.count(atMost: Self.sourcesMax)) {
            uses.append(
                SourceUse(
                    source: try fields.string(atMost: Self.sourceBytesMax),
                    connections: try fields.u32(), share: try fields.u32(),
                    hourly: try fields.u32()))
        }
        self = .answer(request: request, uses)
    }
}
