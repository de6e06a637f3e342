import Testing

@testable import Tenants

@Suite("Turns of searches", .timeLimit(.minutes(5))) struct KeyedLockTests {
    private actor Room {
        private var inside = 0
        private(set) var most = 0

        func visit() async {
            self.inside += 1
            self.most = max(self.most, self.inside)
            for _ in 0..<10 { await Task.yield() }
            self.inside -= 1
        }
    }

    @Test func `all of one name pass one by one, whoever holds another name`() async {
        let (turns, room) = (KeyedLock(), Room())
        await turns.begin("other")
        await withTaskGroup(of: Void.self) { group in
            for _ in 0..<32 {
                group.addTask {
                    await turns.begin("shop")
                    await room.visit()
                    await turns.end("shop")
                }
            }
        }
        let most = await room.most
        #expect(most == 1)
    }
}
