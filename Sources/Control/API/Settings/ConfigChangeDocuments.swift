// ConfigChangeDocuments.swift - requests that change the cluster's settings, and their answer.

/// The members that all these requests have.
package struct ConfigChangeOptions: Equatable, Sendable {
    package var dryRun: Bool?
    package var base: UInt64?
    package var force: Bool?

    package init() {}

    fileprivate mutating func visitMembers(_ visitor: inout MemberVisitor) {
        visitor.visitIfPresent("dry_run", &self.dryRun, "Check and compare, but store nothing.")
        visitor.visitIfPresent(
            "base", &self.base,
            "The newest version that you have seen; 0 for none. If it is not the newest any more, "
                + "the answer is 409.")
        visitor.visitIfPresent(
            "force", &self.force, "Store it although some nodes refuse it. One must accept it.")
    }
}

package struct ConfigApplyRequest: Document {
    package struct File: Document {
        package var name = ""
        package var content = ""

        package init() {}

        package mutating func visitMembers(_ visitor: inout MemberVisitor) {
            visitor.visitRequired("name", &self.name, "As the text names it.")
            visitor.visitRequired("content", &self.content, "Base64.")
        }
    }

    package var text: String?
    package var files: [File]?
    package var bundle: String?
    package var isRefresh: Bool?
    package var options = ConfigChangeOptions()

    package init() {}

    package mutating func visitMembers(_ visitor: inout MemberVisitor) {
        visitor.visitIfPresent("text", &self.text, "The settings as TOML.")
        visitor.visitIfPresent("files", &self.files, "The files that `text` names.")
        visitor.visitIfPresent(
            "bundle", &self.bundle, "Instead of `text` and `files`: both, as an export has them.")
        visitor.visitIfPresent(
            "refresh", &self.isRefresh,
            "Ignore, with a warning, a file whose content a later version has replaced.")
        self.options.visitMembers(&visitor)
    }
}

package struct ConfigRollbackRequest: Document {
    package var version: UInt64 = 0
    package var restoresAccess: Bool?
    package var options = ConfigChangeOptions()

    package init() {}

    package mutating func visitMembers(_ visitor: inout MemberVisitor) {
        visitor.visitRequired("version", &self.version)
        visitor.visitIfPresent(
            "restore_access", &self.restoresAccess,
            "Agree to all that a dry run lists in `restored_access`. Send that run's `base` too.")
        self.options.visitMembers(&visitor)
    }
}

package struct ConfigSubmitRequest: Document {
    package var options = ConfigChangeOptions()

    package init() {}

    package mutating func visitMembers(_ visitor: inout MemberVisitor) {
        self.options.visitMembers(&visitor)
    }
}

package struct ConfigAdoptRequest: Document {
    package var again: Bool?
    package var options = ConfigChangeOptions()

    package init() {}

    package mutating func visitMembers(_ visitor: inout MemberVisitor) {
        visitor.visitIfPresent(
            "again", &self.again,
            "Also take adopted users and keys whose secrets were lost with the seal key. Those "
                + "that were changed or removed since stay as they are.")
        self.options.visitMembers(&visitor)
    }
}

package struct ConfigChangeDocument: Document {
    package struct Change: Document {
        package var key = ""
        package var old: String?
        package var new: String?
        package var note = ""
        package var needsRestart = false
        package var file: String?

        package init() {}

        package mutating func visitMembers(_ visitor: inout MemberVisitor) {
            visitor.visit("key", &self.key)
            visitor.visit("old", &self.old, "As TOML; never a secret.")
            visitor.visit("new", &self.new)
            visitor.visit("note", &self.note, "Such as that a secret or a file has changed.")
            visitor.visit("needs_restart", &self.needsRestart)
            visitor.visitIfPresent("file", &self.file, "The settings file whose part changes.")
        }
    }

    package struct Node: Document {
        package var name = ""
        package var verdict = ""
        package var faults: [String] = []
        package var restart: [String] = []
        package var overrides: [String] = []
        package var differing: [String] = []
        package var opensRelaying: [String] = []

        package init() {}

        package mutating func visitMembers(_ visitor: inout MemberVisitor) {
            visitor.visit("name", &self.name)
            visitor.visit(
                "verdict", &self.verdict,
                "`accepts` (a check), `applied`, `refuses` or `unreached`."
            )
            visitor.visit("faults", &self.faults, "Why it refuses, or was not reached.")
            visitor.visit("restart", &self.restart, "Keys that count only after its restart.")
            visitor.visit(
                "overrides", &self.overrides,
                "Settings of one machine, such as listeners, for which its own files apply.")
            visitor.visit(
                "differing", &self.differing, "Where its own files differ, and do not count.")
            visitor.visit(
                "opens_relaying", &self.opensRelaying, "In a check: who could newly relay there.")
        }
    }

    package struct Adopted: Document {
        package var kind = ""
        package var count = 0
        package var names: [String] = []

        package init() {}

        package mutating func visitMembers(_ visitor: inout MemberVisitor) {
            visitor.visit("kind", &self.kind, "`user` or `domain`.")
            visitor.visit("count", &self.count)
            visitor.visit("names", &self.names, "The first few.")
        }
    }

    package var base: UInt64 = 0
    package var version: UInt64 = 0
    package var isUnchanged = false
    package var isStored = false
    package var changes: [Change] = []
    package var opensRelaying: [String] = []
    package var restoredAccess: [String] = []
    package var warnings: [String] = []
    package var stoppedDomains: [String] = []
    package var adopted: [Adopted] = []
    package var left: [String] = []
    package var nodes: [Node] = []

    package init() {}

    package mutating func visitMembers(_ visitor: inout MemberVisitor) {
        visitor.visitSchema("posthouse.config_change/1")
        visitor.visit("base", &self.base, "The version that was the newest before; 0 if none.")
        visitor.visit("version", &self.version, "The newest version now.")
        visitor.visit("unchanged", &self.isUnchanged, "There is nothing to store.")
        visitor.visit("stored", &self.isStored)
        visitor.visit("changes", &self.changes)
        visitor.visit("opens_relaying", &self.opensRelaying, "Who may relay that could not before.")
        visitor.visit(
            "restored_access", &self.restoredAccess,
            "Each removed key, user or network that a rollback brings back.")
        visitor.visit("warnings", &self.warnings)
        visitor.visit(
            "stopped_domains", &self.stoppedDomains, "Served domains whose incoming mail stops.")
        visitor.visit("adopted", &self.adopted, "What an adoption moves besides the settings.")
        visitor.visit("left", &self.left, "Keys that an adoption leaves with the machine.")
        visitor.visit("nodes", &self.nodes)
    }
}
