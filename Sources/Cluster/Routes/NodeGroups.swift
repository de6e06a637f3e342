// NodeGroups.swift - whether mail that waits under one name still goes to one next host.
//
// Takes     the name of a group, today's routes.
// Gives     the answer, after as many turns of the loop as the queue is long.

import MailQueue
import NIOCore
import SMTP

extension Node {
    func goesWhole(
        _ group: String, to destination: String, by table: RouteTable,
        _ answer: @escaping @Sendable (Bool) -> Void
    ) {
        self.search(GroupSearch(of: group), destination, table, answer)
    }

    private func search(
        _ search: GroupSearch, _ destination: String, _ table: RouteTable,
        _ answer: @escaping @Sendable (Bool) -> Void
    ) {
        var search = search
        let isSplit = self.context.machine.queue.search(&search) {
            table.destination(for: $0.domain) != destination
        }
        if let isSplit { return answer(!isSplit) }
        let next = search
        self.loop.execute { self.search(next, destination, table, answer) }
    }
}
