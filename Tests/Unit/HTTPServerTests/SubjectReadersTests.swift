import Primitives
import Testing

@testable import HTTPServer

struct SubjectReadersTests {
    @Test func `each reader needs one row in an hour`() {
        var readers = SubjectReaders()
        let reads = [("anna", 0), ("ben", 1), ("anna", 3599), ("anna", 3600), ("anna", 3601)]
        let rows = reads.map { readers.note([$0], at: Instant.zero + .seconds($1)) }
        #expect(rows == [true, true, false, true, false])
    }
}
