// BackupDocument.swift - the contents of a backup, or of a node that is to be recovered.

/// `posthouse.backup/1`.
package struct BackupDocument: Document {
    package struct Mail: Document {
        package var id = ""
        package var from = ""
        package var to: [String] = []

        package init() {}

        package mutating func visitMembers(_ visitor: inout MemberVisitor) {
            visitor.visit("id", &self.id)
            visitor.visit("from", &self.from)
            visitor.visit("to", &self.to)
        }
    }

    package var cluster = ""
    package var node = ""
    package var term = ""
    package var index = ""
    package var time: String?
    package var messages = 0
    package var recipients = 0
    package var bytes: UInt64 = 0
    package var noBody: [Mail] = []
    package var inFlight: [Mail] = []
    package var held: [Mail] = []
    /// The id of the key that its secrets need.
    package var sealKey: String?
    package var lostSecrets: [String] = []
    /// From `backup save --offline`: the damaged files, and what could not be saved.
    package var damage: [String] = []
    package var lost: [String] = []

    package init() {}

    package mutating func visitMembers(_ visitor: inout MemberVisitor) {
        visitor.visitSchema("posthouse.backup/1")
        visitor.visit("cluster", &self.cluster)
        visitor.visit("node", &self.node)
        visitor.visit("term", &self.term)
        visitor.visit("index", &self.index)
        visitor.visit("time", &self.time)
        visitor.visit("messages", &self.messages)
        visitor.visit("recipients", &self.recipients)
        visitor.visit("bytes", &self.bytes)
        visitor.visit("no_body", &self.noBody)
        visitor.visit("in_flight", &self.inFlight)
        visitor.visit("held", &self.held)
        visitor.visit("seal_key", &self.sealKey)
        visitor.visit("lost_secrets", &self.lostSecrets)
        visitor.visit("damage", &self.damage)
        visitor.visit("lost", &self.lost)
    }
}
