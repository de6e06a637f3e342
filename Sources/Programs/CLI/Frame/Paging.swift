// Paging.swift - reads a list that the API gives in pages.

import API
import CommandIO

protocol PagedQuery: Document {
    /// The cursor that the page before has given.
    var after: String? { get set }
}

protocol PagedDocument: Document {
    /// The cursor of the following page; nil on the last one.
    var next: String? { get }
}

enum Paging {
    /// Visits each page in order. A page that fails ends the reading.
    ///
    /// - Parameter visit: takes a page, and fetches the next one; it returns nil after the last.
    static func walk<Page>(
        from first: Page, _ visit: (Page) throws(CommandFailure) -> Page?
    ) throws(CommandFailure) {
        var page = first
        while let next = try visit(page) { page = next }
    }
}

extension AdminClient {
    /// Reads a whole list.
    func forEachPage<Query: PagedQuery, Page: PagedDocument>(
        _ endpoint: HTTPEndpoint<Nothing, Query, Nothing, Page>, query: Query,
        _ take: (Page) -> Void
    ) throws(CommandFailure) {
        var query = query
        let first = try self.call(endpoint, query: query).value
        try Paging.walk(from: first) { page throws(CommandFailure) in
            take(page)
            guard let cursor = page.next else { return nil }
            query.after = cursor
            return try self.call(endpoint, query: query).value
        }
    }
}
