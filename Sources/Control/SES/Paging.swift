// Paging.swift - `NextToken` and the size of a page, in a request and in its answer.

package import Primitives

package struct Paging: Sendable {
    package enum Limit {
        package static let pageSize = 1000
        package static let tokenBytes = 1000
    }

    package let size: Int
    /// Where the page before has ended.
    package let after: String?

    package init(_ members: inout Members, size name: String) throws(SESError) {
        let size = try members.number(name, in: 0...Limit.pageSize) ?? 0
        self.size = size == 0 ? Limit.pageSize : size
        guard let token = try members.text("NextToken"), !token.isEmpty else {
            self.after = nil
            return
        }
        guard token.utf8.count <= Limit.tokenBytes, let bytes = Base64.decode(token.utf8),
            let after = String(validating: bytes, as: UTF8.self)
        else { throw SESError(.badToken, "NextToken is not that of a page") }
        self.after = after
    }

    package static func page(_ name: String, _ items: [JSON], next: String?) -> JSON {
        let token = next.map { JSON.text(Base64.text(Array($0.utf8))) }
        return .object(
            [JSON.Member(name: name, value: .list(items))]
                + (token.map { [JSON.Member(name: "NextToken", value: $0)] } ?? []))
    }
}
