// KeyMail.swift - holds the queued mail of an API key that `key revoke` ends.
//
// Order     the mail is held before and after the revocation. The second hold catches mail that
//           arrived in between. A failed hold never prevents the revocation.

import API
import CommandIO
import Primitives

struct KeyMail {
    let keyID: String
    let client: AdminClient
    let terminal: Terminal
    /// The result of the first hold, if the caller revokes its own key and can make no second one.
    var finalResult: ActionDocument?

    /// Asks whether to hold the mail. Returns false without a question if no mail is queued.
    func offerHold() -> Bool {
        do throws(CommandFailure) {
            let found = try self.hold(dryRun: true)
            guard found.matched > 0 else { return false }
            return self.terminal.agrees(
                "The key has queued mail for \(QueueActionOptions.count(found)), which will still "
                    + "be delivered. Treat the key as stolen, and hold that mail?")
        } catch {
            self.terminal.tell("The key's queued mail could not be counted, so it is not held.")
            return false
        }
    }

    mutating func holdBeforeRevocation() {
        do throws(CommandFailure) {
            let result = try self.hold(dryRun: false)
            if try self.client.call(API.showCaller).value.keyID == self.keyID {
                self.finalResult = result
            }
        } catch {
            return  // the second hold tries again, and reports the failure
        }
    }

    func holdAfterRevocation() throws(CommandFailure) {
        let filter = "--user \(self.keyID)"
        let result: ActionDocument
        do throws(CommandFailure) {
            result = if let finalResult { finalResult } else { try self.hold(dryRun: false) }
        } catch {
            self.terminal.tell(
                "The key is revoked, but its mail may not be held. "
                    + "Next: posthouse queue hold \(filter)")
            throw error
        }
        guard result.matched > 0 else { return self.terminal.tell("The key has no queued mail.") }
        self.terminal.tell("Held \(QueueActionOptions.count(result)).")
        if result.inFlight > 0 {
            self.terminal.tell(
                "\(Human.count(result.inFlight)) of the deliveries had begun, and may still arrive."
            )
        }
        self.terminal.tell("Next: posthouse queue list \(filter)")
        self.terminal.tell("      posthouse queue drop \(filter), or queue release \(filter)")
    }

    private func hold(dryRun: Bool) throws(CommandFailure) -> ActionDocument {
        var request = ActionRequest()
        request.filter[.user] = self.keyID
        request.isDryRun = dryRun
        request.reason = "its API key is revoked"
        return try self.client.call(API.changeQueue(.hold), body: request).value
    }
}
