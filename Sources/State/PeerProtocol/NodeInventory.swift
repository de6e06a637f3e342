// NodeInventory.swift - what a node tells its peers about its machine and its state.

import Primitives

import struct NIOCore.ByteBuffer

package struct NodeInventory: Equatable, Sendable {
    /// Each list may have this many items; further ones are left out.
    static let itemsMax = 256
    /// The size limit of each text; longer ones are left out.
    static let textBytesMax = 255
    private static let noticesMax = 32
    private static let noticeBytesMax = 1000
    private static let gateNotice = ["gate", "", ""]

    /// The node has the authority's key, so it can admit machines that join.
    package let hasAuthority: Bool
    package let delivers: Bool
    package let helo: String
    /// `delivery.source`.
    package let sources: [String]
    /// The id of the cluster's seal key if the node has it on its disk, else 0.
    package var sealKey: UInt64 = 0
    /// Stands for the version of the cluster's settings and for what is adopted; 0 without either.
    /// Nodes with the same basis have the same shared settings.
    package var basis: UInt64 = 0
    /// The node's gate is closed, so the leader grants it no leases.
    package var withholdsMail = false
    /// The version of the node's program.
    package var version = Version.text

    package init(hasAuthority: Bool, delivers: Bool, helo: String, sources: [String]) {
        func kept(_ texts: [String]) -> [String] {
            Array(texts.filter { $0.utf8.count <= Self.textBytesMax }.prefix(Self.itemsMax))
        }
        self.hasAuthority = hasAuthority
        self.delivers = delivers
        self.helo = kept([helo]).first ?? ""
        self.sources = kept(sources)
    }

    func put(_ out: inout ByteBuffer) {
        out.putBool(self.hasAuthority)
        out.putBool(self.delivers)
        out.putString(self.helo)
        out.putVarint(self.sources.count)
        for text in self.sources { out.putString(text) }
        // The frame has a second list, which no node uses.
        out.putVarint(0)
        out.putU64(self.sealKey)
        out.putU64(self.basis)
        // The flag has the form of a list of notices, each with three texts.
        out.putVarint(self.withholdsMail ? 1 : 0)
        if self.withholdsMail {
            for text in Self.gateNotice { out.putString(text) }
            out.putBool(true)
        }
        out.putString(self.version)
    }

    init(_ fields: inout PeerFields) throws(CodecError) {
        self.hasAuthority = try fields.bool()
        self.delivers = try fields.bool()
        self.helo = try fields.string(atMost: Self.textBytesMax)
        self.sources = try Self.list(&fields)
        _ = try Self.list(&fields)
        self.sealKey = try fields.u64()
        self.basis = try fields.u64()
        for _ in 0..<(try fields.count(atMost: Self.noticesMax)) {
            var texts: [String] = []
            for _ in 0..<3 { texts.append(try fields.string(atMost: Self.noticeBytesMax)) }
            if try fields.bool(), texts == Self.gateNotice { self.withholdsMail = true }
        }
        self.version = try fields.string(atMost: Self.textBytesMax)
    }

    private static func list(_ fields: inout PeerFields) throws(CodecError) -> [String] {
        var texts: [String] = []
        for _ in 0..<(try fields.count(atMost: Self.itemsMax)) {
            texts.append(try fields.string(atMost: Self.textBytesMax))
        }
        return texts
    }
}
