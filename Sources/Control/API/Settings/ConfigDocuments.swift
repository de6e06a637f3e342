// ConfigDocuments.swift - the settings that the cluster keeps, as the admin interface shows them.

package struct ConfigChoice: Document {
    package var version: UInt64?

    package init() {}

    package mutating func visitMembers(_ visitor: inout MemberVisitor) {
        visitor.visitIfPresent("version", &self.version, "By default, the newest.")
    }
}

package struct ConfigDocument: Document {
    package var version: UInt64 = 0
    package var time: String?
    package var by: String?
    package var text = ""
    package var written: String?
    package var bundle: String?
    package var files: [String]?

    package init() {}

    package mutating func visitMembers(_ visitor: inout MemberVisitor) {
        visitor.visitSchema("posthouse.config/1")
        visitor.visit("version", &self.version, "0 if the cluster keeps no settings.")
        visitor.visit("time", &self.time)
        visitor.visit("by", &self.by)
        visitor.visit("text", &self.text, "TOML. Files and secrets are references.")
        visitor.visitIfPresent(
            "written", &self.written,
            "The same with the current names of renamed settings, and with the operator's "
                + "comments and layout. Comments and layout require the permission `administer`.")
        visitor.visitIfPresent(
            "bundle", &self.bundle, "Only in an export: the text and its files, in Base64.")
        visitor.visitIfPresent(
            "files", &self.files, "The settings files that provide further settings, if any.")
    }
}

package struct ConfigHistoryDocument: Document {
    package struct Version: Document {
        package var version: UInt64 = 0
        package var time = ""
        package var by = ""
        package var summary = ""

        package init() {}

        package mutating func visitMembers(_ visitor: inout MemberVisitor) {
            visitor.visit("version", &self.version)
            visitor.visit("time", &self.time)
            visitor.visit("by", &self.by)
            visitor.visit("summary", &self.summary, "How it was made, and the keys that changed.")
        }
    }

    package var versions: [Version] = []

    package init() {}

    package mutating func visitMembers(_ visitor: inout MemberVisitor) {
        visitor.visitSchema("posthouse.config_history/1")
        visitor.visit("versions", &self.versions, "The newest first.")
    }
}

package struct ConfigComparison: Document {
    package var version: UInt64?
    package var base: UInt64?

    package init() {}

    package mutating func visitMembers(_ visitor: inout MemberVisitor) {
        visitor.visitIfPresent("version", &self.version, "By default, the newest.")
        visitor.visitIfPresent("base", &self.base, "By default, the one before; 0 for none.")
    }
}

package struct ConfigDifferenceDocument: Document {
    /// Bytes of keys and values in one answer.
    package static let textBytesMax = 150_000

    package var version: UInt64 = 0
    package var base: UInt64 = 0
    package var changes: [ConfigChangeDocument.Change] = []
    package var omitted = 0
    package var opensRelaying: [String] = []

    package init() {}

    package mutating func visitMembers(_ visitor: inout MemberVisitor) {
        visitor.visitSchema("posthouse.config_difference/1")
        visitor.visit("version", &self.version)
        visitor.visit("base", &self.base, "0 if the cluster keeps no earlier version.")
        visitor.visit("changes", &self.changes)
        visitor.visit("omitted", &self.omitted, "Changes that a very long list leaves out.")
        visitor.visit("opens_relaying", &self.opensRelaying, "Who may relay that could not before.")
    }
}

package struct EffectiveConfigDocument: Document {
    package struct Value: Document {
        package var key = ""
        package var value = ""
        package var origin = ""

        package init() {}

        package mutating func visitMembers(_ visitor: inout MemberVisitor) {
            visitor.visit("key", &self.key)
            visitor.visit("value", &self.value, "As TOML; never a secret.")
            visitor.visit("origin", &self.origin, "The default, a version, or a file and line.")
        }
    }

    package var node = ""
    package var version: UInt64 = 0
    package var values: [Value] = []
    package var restart: [String] = []

    package init() {}

    package mutating func visitMembers(_ visitor: inout MemberVisitor) {
        visitor.visitSchema("posthouse.effective_config/1")
        visitor.visit("node", &self.node)
        visitor.visit("version", &self.version, "That the node has applied; 0 if none.")
        visitor.visit("values", &self.values)
        visitor.visit("restart", &self.restart, "Keys whose value counts only after a restart.")
    }
}
