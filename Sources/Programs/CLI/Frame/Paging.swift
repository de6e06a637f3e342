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

extension AdminClient {
    /// Reads a whole list.
    func forEachPage<Query: PagedQuery, Page: PagedDocument>(
        _ endpoint: HTTPEndpoint<Nothing, Query, Nothing, Page>, query: Query,
        _ take: (Page) -> Void
    ) throws(CommandFailure) {
        var query = query
        repeat {
            let page = try self.call(endpoint, query: query).value
            take(page)
            query.after = page.next
        } while query.after != nil
    }
}
