// Document.swift - requests and answers of the admin interface: one type each, for both sides.
//
// Order     members are written as `visitMembers` names them.
// Reading   a response may come from another release, so missing members keep their defaults. An
//           unknown member in a request is an error, so that a typo never widens a filter.
// Why       Foundation's coders keep no order, and leave out what is nil.
// Build     `@_semantics` compiles a generic function once, and not for each type that uses it.

package import Primitives

/// A JSON object. Each member has a default.
package protocol Document: JSONValue, Content, Equatable {
    init()
    /// Names each member once, for the visitor to write, read or describe it.
    mutating func visitMembers(_ visitor: inout MemberVisitor)
    /// How it is read from a query.
    static var queryStyle: QueryStyle { get }
}

extension Document {
    package static var queryStyle: QueryStyle { .strict }
    package static var forms: [ContentForm] { [.json(Self.schema)] }

    @inline(never) @_semantics("optimize.sil.specialize.generic.never")
    package static var schema: Schema {
        var (empty, visitor) = (Self(), MemberVisitor(.describe))
        empty.visitMembers(&visitor)
        let name = String(reflecting: Self.self).drop { $0 != "." }.dropFirst()
        return Schema(.document(name: String(name), members: visitor.described))
    }

    /// Reads leniently: ignores members that are missing, unknown or of the wrong type.
    @inline(never) @_semantics("optimize.sil.specialize.generic.never")
    package init(reading json: JSON) {
        self.init()
        guard case .object(let members) = json else { return }
        var visitor = MemberVisitor(.read(members, .answer))
        self.visitMembers(&visitor)
    }

    @inline(never) @_semantics("optimize.sil.specialize.generic.never")
    package init(json: JSON, from source: DocumentSource) throws(DocumentFault) {
        if source == .answer {
            self.init(reading: json)
            return
        }
        guard case .object(let members) = json else { throw .wrongKind(nil) }
        self.init()
        var visitor = MemberVisitor(.read(members, source))
        self.visitMembers(&visitor)
        try visitor.check()
    }

    @inline(never) @_semantics("optimize.sil.specialize.generic.never")
    package var json: JSON {
        var copy = self
        var visitor = MemberVisitor(.write)
        copy.visitMembers(&visitor)
        return .object(visitor.written)
    }
}

/// In each method, `about` is the member's description for the manual and OpenAPI, in Markdown.
package struct MemberVisitor {
    fileprivate enum Mode {
        case write
        case read([JSON.Member], DocumentSource)
        case describe
    }

    private let mode: Mode
    fileprivate private(set) var written: [JSON.Member] = []
    fileprivate private(set) var described: [Schema.Member] = []
    /// The names of the members visited so far.
    private var names: [String] = []
    private var fault: DocumentFault?

    fileprivate init(_ mode: Mode) { self.mode = mode }

    /// A member that is always written: null where it is nil.
    @inline(never) @_semantics("optimize.sil.specialize.generic.never")
    package mutating func visit<Value: JSONValue>(
        _ name: String, _ value: inout Value, _ about: @autoclosure () -> String = ""
    ) {
        self.visit(name, &value, .always, about)
    }

    /// A member that is written only if it is not nil.
    @inline(never) @_semantics("optimize.sil.specialize.generic.never")
    package mutating func visitIfPresent<Value: JSONValue>(
        _ name: String, _ value: inout Value?, _ about: @autoclosure () -> String = ""
    ) {
        if case .write = self.mode, value == nil { return }
        self.visit(name, &value, .optional, about)
    }

    /// Likewise, for a number that a request may give only within `range`.
    @inline(never) @_semantics("optimize.sil.specialize.generic.never")
    package mutating func visitIfPresent<Value: JSONValue & FixedWidthInteger>(
        _ name: String, _ value: inout Value?, in range: ClosedRange<Int>,
        _ about: @autoclosure () -> String = ""
    ) {
        self.visitIfPresent(name, &value, about())
        switch self.mode {
        case .write, .read(_, .answer): break
        case .describe: self.described[self.described.count - 1].schema.range = range
        case .read:
            guard let value, !range.contains(Int(clamping: value)) else { return }
            self.fault = self.fault ?? .outOfRange(name, range)
        }
    }

    /// Likewise, for an age in milliseconds.
    package mutating func visitAge(
        _ name: String, _ value: inout Int64?, _ about: @autoclosure () -> String
    ) {
        self.visitIfPresent(name, &value, in: 0...Int.max, about())
        if case .outOfRange(name, _)? = self.fault {
            self.fault = .malformed("\(name) is an age in milliseconds, and never negative")
        }
    }

    /// A member without which a request is refused.
    @inline(never) @_semantics("optimize.sil.specialize.generic.never")
    package mutating func visitRequired<Value: JSONValue>(
        _ name: String, _ value: inout Value, _ about: @autoclosure () -> String = ""
    ) {
        self.visit(name, &value, .required, about)
    }

    /// Writes the schema name. Readers of answers ignore it: they know what they have asked for.
    package mutating func visitSchema(_ name: String) {
        var copy = name
        self.visit("schema", &copy)
        switch self.mode {
        case .write, .read(_, .answer): break
        case .describe: self.described[self.described.count - 1].schema = Schema(.constant(name))
        case .read:
            if copy != name { self.fault = self.fault ?? .malformed("schema takes \(name)") }
        }
    }

    @inline(never) @_semantics("optimize.sil.specialize.generic.never")
    private mutating func visit<Value: JSONValue>(
        _ name: String, _ value: inout Value, _ presence: Schema.Member.Presence,
        _ about: () -> String
    ) {
        switch self.mode {
        case .write: self.written.append(JSON.Member(name: name, value: value.json))
        case .describe:
            self.described.append(
                Schema.Member(name: name, schema: Value.schema, presence: presence, about: about()))
        case .read(let members, let source):
            self.names.append(name)
            var found = members.filter { $0.name == name }.map(\.value)
            if source == .query, !found.isEmpty, Value.schema.isList { found = [.list(found)] }
            do throws(DocumentFault) {
                if presence == .required, found.allSatisfy(\.isNull) { throw .missing(name) }
                guard let last = found.last else { return }
                value = try Value(json: last, from: source)
                if found.count > 1 { throw .repeated(name) }
            } catch {
                guard self.fault == nil else { return }
                self.fault =
                    error == .wrongKind(nil) ? .wrongKind(name, takes: Value.schema.words()) : error
            }
        }
    }

    /// Whether a request has a fault. A member that is null counts as missing.
    fileprivate func check() throws(DocumentFault) {
        // First, since a misspelt name explains why a member is missing.
        if case .read(let members, _) = self.mode {
            for member in members where !self.names.contains(member.name) {
                guard member.value.isNull else { throw .unknown(member.name) }
            }
        }
        if let fault { throw fault }
    }
}
