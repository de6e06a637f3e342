// UserLimits.swift - answers from this node's applied state whether a user may send more mail.

package import MailPolicy
import MailQueue
package import NIOCore
import QueueModel
import Replication

extension Intake {
    package func checkLimit(
        _ limit: UserLimit, of user: String, on loop: any EventLoop,
        answer: @escaping (Bool) -> Void
    ) {
        self.node.reply(to: answer, on: loop) { node in
            limit.yieldsToRate
                || node.context.machine.queue.records.hasRoom(
                    forUser: user, limit: limit.messages, at: node.queueTime)
        }
    }
}
