// DropDelivered.swift - the first step of `queue release --skip-delivered`.

import API
import CommandIO

extension QueueActionOptions {
    func dropDelivered(_ terminal: Terminal) throws(CommandFailure) {
        // The release then refuses, and says why.
        guard self.dryRun || self.yes || terminal.isInteractive else { return }
        let api = APISession(self.server, terminal)
        let client = try api.client
        func count(dryRun: Bool) throws(CommandFailure) -> Int {
            var request = ActionRequest()
            (request.filter, request.isDryRun) = (self.filter.request, dryRun)
            return try client.call(API.dropDelivered, body: request).value.matched
        }
        if self.dryRun || !self.yes {
            let found = try count(dryRun: true)
            terminal.tell("recipients that the history shows delivered: \(Human.count(found))")
            if self.dryRun || found == 0 { return }
            try terminal.confirm("drop them?")
        }
        let dropped = Human.count(try count(dryRun: false))
        terminal.tell("recipients dropped because the history shows them delivered: \(dropped)")
    }
}
