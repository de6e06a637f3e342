// Content.swift - what the body of a request or of an answer may be.

/// A `Document`, or a type without values that stands for other bytes.
package protocol Content: Sendable {
    /// Empty: there is no body.
    static var forms: [ContentForm] { get }
    /// Whether a request without a body means `{}`.
    static var mayBeLeftOut: Bool { get }
}

extension Content {
    package static var mayBeLeftOut: Bool { false }
}

package struct ContentForm: Equatable, Sendable {
    package let mediaType: String
    /// Nil: not JSON.
    package let schema: Schema?

    package init(_ mediaType: String, schema: Schema? = nil) {
        self.mediaType = mediaType
        self.schema = schema
    }

    package static func json(_ schema: Schema) -> Self { Self("application/json", schema: schema) }
}

/// No body, or no parameters: a query is then refused.
package struct Nothing: Document {
    package static var forms: [ContentForm] { [] }

    package init() {}

    package mutating func visitMembers(_ visitor: inout MemberVisitor) {}
}

/// The query of a health check, the metrics or a page. Load balancers, Prometheus and mail
/// scanners add parameters of their own to these.
package struct IgnoredQuery: Document {
    package static var queryStyle: QueryStyle { .ignored }

    package init() {}

    package mutating func visitMembers(_ visitor: inout MemberVisitor) {}
}

package enum PlainText: Content {
    package static var forms: [ContentForm] { [ContentForm("text/plain; charset=utf-8")] }
}
