// KeyLists.swift - the DKIM key files that nodes have announced while they ran release 0.6.0.
//
// Such a node does not store its key files in the cluster. The other nodes must know that the keys
// exist, or they would send the domains' mail unsigned. A new list replaces the node's previous
// list. An upgraded node only shortens its list; see Management/Domains/KeyFileInput.swift.
//
// A list contains no secret. The queue stores its bytes without interpreting them;
// `DKIM/KnownKey.swift` has the format.

import Primitives
import QueueModel

extension NodeRoster {
    /// Replaces the list of the session's node.
    mutating func announceKeys(_ bytes: [UInt8], by session: SessionID) -> CommandResult {
        guard let index = self.openSessionIndex(of: session) else {
            return .refused(.sessionClosed)
        }
        let node = self.nodeName(at: index)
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
