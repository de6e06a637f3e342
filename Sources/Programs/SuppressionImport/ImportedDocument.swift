// ImportedDocument.swift - the counts that an import prints.

package import API

/// `posthouse.suppressed/1` as for `suppress add`, and what became of the other rows.
package struct ImportedDocument: Document {
    /// Addresses that were not on the list before.
    package var changed = 0
    /// Those that the file asks to suppress, repeats included.
    package var addresses = 0
    var active = 0
    package var bad = 0
    /// Addresses whose row has a time that cannot be read.
    var undated = 0
    /// False if a row was bad, or if the provider has more rows than the file.
    package var isComplete = false
    /// Nil if there is nothing that could be undone.
    var importID: String?

    package init() {}

    package mutating func visitMembers(_ visitor: inout MemberVisitor) {
        visitor.visitSchema("posthouse.suppressed/1")
        visitor.visit("changed", &self.changed)
        visitor.visit("addresses", &self.addresses)
        visitor.visit("active", &self.active)
        visitor.visit("bad", &self.bad)
        visitor.visit("undated", &self.undated)
        visitor.visit("complete", &self.isComplete)
        visitor.visitIfPresent("import", &self.importID)
    }
}
