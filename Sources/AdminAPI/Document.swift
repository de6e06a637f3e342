// Document.swift - requests and answers of the admin interface: one type each, for both sides.
//
// Order     members are written as `visitMembers` names them.
// Reading   a response may come from another release, so missing members keep their defaults. An
//           unknown member in a request is an error, so that a typo never widens a filter.
// Why       Foundation's coders keep no order, and leave out what is nil.

package import Primitives

/// A JSON object. Each member has a default.
package protocol Document: JSONValue, Equatable, Sendable {
    init()
    /// Names each member once, for the visitor to write it or to read it.
    mutating func visitMembers(_ visitor: inout MemberVisitor)
}

extension Document {
    /// Reads leniently: ignores members that are missing, unknown or of the wrong type.
    package init(reading json: JSON) {
        self.init()
        guard case .object(let members) = json else { return }
        var visitor = MemberVisitor(members, from: .answer)
        self.visitMembers(&visitor)
    }

    package init(json: JSON, from source: DocumentSource) throws(DocumentFault) {
        if source == .answer {
            self.init(reading: json)
            return
        }
        guard case .object(let members) = json else { throw .wrongKind(nil) }
        self.init()
        var visitor = MemberVisitor(members, from: source)
        self.visitMembers(&visitor)
        try visitor.check()
    }

    package var json: JSON {
        var copy = self
        var visitor = MemberVisitor()
        copy.visitMembers(&visitor)
        return .object(visitor.written)
    }
}

package struct MemberVisitor {
    private enum Mode {
        case write
        case read([JSON.Member], DocumentSource)
    }

    private let mode: Mode
    fileprivate private(set) var written: [JSON.Member] = []
    /// The names of the members visited so far.
    private var names: [String] = []
    private var fault: DocumentFault?

    fileprivate init() { self.mode = .write }
    fileprivate init(_ members: [JSON.Member], from source: DocumentSource) {
        self.mode = .read(members, source)
    }

    /// A member that is always written: null where it is nil.
    package mutating func visit<Value: JSONValue>(_ name: String, _ value: inout Value) {
        switch self.mode {
        case .write: self.written.append(JSON.Member(name: name, value: value.json))
        case .read(let members, let source):
            self.names.append(name)
            guard let place = members.lastIndex(where: { $0.name == name }) else { return }
            do throws(DocumentFault) {
                value = try Value(json: members[place].value, from: source)
                if source != .answer, members.firstIndex(where: { $0.name == name }) != place {
                    throw .repeated(name)
                }
            } catch {
                self.fault = self.fault ?? (error == .wrongKind(nil) ? .wrongKind(name) : error)
            }
        }
    }

    /// A member that is written only if it is not nil.
    package mutating func visitIfPresent<Value: JSONValue>(_ name: String, _ value: inout Value?) {
        if case .write = self.mode, value == nil { return }
        self.visit(name, &value)
    }

    /// Writes the schema name. Readers ignore it: they know which document they requested.
    package mutating func visitSchema(_ name: String) {
        var name = name
        self.visit("schema", &name)
    }

    /// Whether a request has a fault. A member that is null counts as missing.
    fileprivate func check() throws(DocumentFault) {
        if let fault { throw fault }
        guard case .read(let members, _) = self.mode else { return }
        for member in members where !self.names.contains(member.name) {
            guard member.value.isNull else { throw .unknown(member.name) }
        }
    }
}
