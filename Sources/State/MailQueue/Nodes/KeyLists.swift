// KeyLists.swift - which signing keys each node has.
//
// Why       a node must know that a key exists while its holder is down. Otherwise it would send
//           that domain's mail unsigned.
// Never     holds a secret, or interprets a list: `DKIM/KnownKey.swift` has the format.

package import Primitives

package struct KeyList: Hashable, Sendable {
    package static let bytesMax = 4 << 20

    package let node: NodeName
    package let bytes: [UInt8]
}

extension MailQueue {
    /// Replaces the list of the session's node.
    mutating func announceKeys(_ bytes: [UInt8], by session: SessionID) -> CommandResult {
        guard let index = self.openSessionIndex(of: session) else {
            return .refused(.sessionClosed)
        }
        let node = self.nodes[Int(self.sessions[index].node)].name
        self.keyLists.removeAll { $0.node == node }
        if !bytes.isEmpty { self.keyLists.append(KeyList(node: node, bytes: bytes)) }
        return .done
    }

    func encodeKeyLists(into writer: inout ByteWriter) {
        writer.varint(self.keyLists.count)
        for list in self.keyLists {
            writer.string(list.node)
            writer.blob(list.bytes)
        }
    }

    mutating func restoreKeyLists(from reader: inout ByteReader) throws(CodecError) {
        for _ in 0..<(try reader.count(atMost: self.nodes.count)) {
            let node = try reader.string()
            let bytes = try reader.blob(atMost: KeyList.bytesMax)
            self.keyLists.append(KeyList(node: node, bytes: bytes))
        }
    }
}
