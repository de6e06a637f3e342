// RecoveryRoutes.swift - the backup, and the step after a recovery that drops delivered mail.

import API
package import HTTPServer
import Hummingbird
import HummingbirdCore
import Logging
import MailQueue
import NIOCore

extension RouteList<RecoveryService> {
    package static var recovery: Self {
        var routes = Self()
        routes.add(
            API.backup,
            streaming: { service, call, _ in
                let backup = try await service.backup()
                await call.audit("backup requested")
                return ResponseBody { writer in
                    try await backup.write { try await writer.write(ByteBuffer(bytes: $0)) }
                    try await writer.finish(nil)
                }
            })
        routes.add(API.dropDelivered) { service, call, input in
            let (filter, isDryRun) = (try QueueFilter(checking: input.body), input.body.isDryRun)
            let count = try await service.dropDelivered(
                filter, dryRun: isDryRun, by: await call.caller.name)
            if !isDryRun {
                await call.audit(
                    "delivered mail dropped by an operator",
                    ["filter": "\(input.body.filter.line)", "recipients": "\(count)"])
            }
            var answer = ActionDocument()
            answer.matched = count
            answer.changed = isDryRun ? 0 : count
            answer.recipients = count
            return answer
        }
        return routes
    }
}
