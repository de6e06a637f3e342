import Testing

@testable import Feedback

@Suite("The survey of a header")
struct HeaderSurveyTests {
    private func survey(_ text: String, pieceBytes: Int = 1 << 20) -> HeaderSurvey {
        var (header, rest) = (HeaderSurvey(), Array(text.utf8)[...])
        while !rest.isEmpty {
            rest.prefix(pieceBytes).withUnsafeBytes { header.add($0) }
            rest = rest.dropFirst(pieceBytes)
        }
        return header
    }

    @Test func `pieces of any size give the same, and the body counts for nothing`() {
        let text =
            "X: y\r\n From: a@b.example\r\nFROM :\r\n \"a@c.example\"\r\n <ann@Shop.Example>\r\n"
            + "list-unsubscribe-post: x\r\nFeedback-Id: a\r\n\r\nList-Unsubscribe: <x>\r\n"
        for size in 1...text.utf8.count {
            let header = self.survey(text, pieceBytes: size)
            #expect(header.author == "shop.example" && header.hasEnded)
            #expect(header.hasUnsubscribePost && header.hasFeedbackID && !header.hasUnsubscribe)
        }
    }

    @Test(arguments: ["", "From: a@b.example\r\nFrom: a@b.example\r\n", "From: a@b.c, d@e.f\r\n"])
    func `only one domain in one field is an author`(header: String) {
        #expect(self.survey(header + "\r\n").author == nil)
    }

    @Test(arguments: [100, 1 << 20])
    func `a From above the limit names no author`(pieceBytes: Int) {
        for extra in 0...1 {
            let value = " <a@b.example>\r\n"
            let count = HeaderSurvey.fromBytesMax - value.utf8.count + extra
            let text = "From:" + String(repeating: "x", count: count) + value + "\r\n"
            #expect((self.survey(text, pieceBytes: pieceBytes).author == nil) == (extra == 1))
        }
    }
}
