import Testing

@testable import Operations

@Suite("An answer that callers share") struct CachedAnswerTests {
    @Test func `an answer that was begun before a change is not given after it`() async {
        let answer = CachedAnswer<String>()
        let first = await answer.value {
            await answer.forget()
            return ("old", .seconds(1))
        }
        let second = await answer.value { ("new", .seconds(1)) }
        #expect([first, second] == ["old", "new"])
    }
}
