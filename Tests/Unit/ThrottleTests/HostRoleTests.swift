import SMTP
import Settings
import Testing
import Throttle

@Suite("The limits of a smart host")
struct HostRoleTests {
    private func judge(_ line: String, at stage: ReplyStage, _ role: HostRole) -> Judgement {
        let reply = Reply(UInt16(line.prefix(3)) ?? 0, nil, String(line.dropFirst(4)))
        return ProviderDirectory(Settings()).judge(reply, at: stage, provider: "", role: role)
    }

    @Test(arguments: [
        "554 5.2.0 STOREDRV.Submission.Exception:SubmissionQuotaExceededException; not sent",
        "554 5.2.2 mailbox full; STOREDRV.Submission.Exception:QuotaExceededException; failed",
        "550 5.1.90 You've reached your daily limit for message recipients",
        "550 5.7.233 Your tenant has exceeded its daily limit for external recipients",
        "550 5.7.705 Access denied, tenant has exceeded threshold",
        "550 5.4.5 Daily user sending limit exceeded", "550 Relay limit exceeded for customer",
        "550 Domain shop.example has exceeded the max emails per hour (100/100) allowed",
        "554 5.7.1 <jo@b.example>: Recipient address rejected: You have exceeded your quota",
        "552 Quota exceeded", "550 Not enough credits", "550 Plan limit reached",
        "550 5.4.6 Mail rate exceeded limit", "550 Too many recipients",
        "550 send spam mail rejected: exceeded hour limit",
        "550 User has exceeded outgoing email quota", "550 User is over the daily quota",
        "550 Mailbox unavailable: mail send limit exceeded",
    ])
    func `mail waits at a limit, whichever command hits it`(reply: String) {
        for stage in [ReplyStage.mail, .recipient, .data] {
            let found = self.judge(reply, at: stage, .smartHost)
            #expect(found.replyClass == .rateLimited && found.action != .nothing, "\(found)")
        }
    }

    @Test(arguments: [
        "552 5.2.2 Over quota", "552 <jo@b.example>: user is over quota", "552 Mailbox full",
        "552 5.3.4 Message size exceeds fixed limit", "550 5.1.1 User unknown",
        "552 Message size exceeds the outgoing limit", "552 Cannot send: user is over quota",
    ])
    func `a limit of the mailbox or the message still fails it`(reply: String) {
        #expect(self.judge(reply, at: .recipient, .smartHost).action == .nothing)
    }

    @Test func `at a host that may keep the mailbox, a bare quota is the recipient's`() {
        for role in [HostRole.exchanger, .routed] {
            let found = self.judge("552 Quota exceeded", at: .recipient, role)
            #expect(found.summary == "mailbox_full recipient nothing")
        }
        #expect(self.judge("552 Quota exceeded", at: .mail, .routed).action == .slower)
    }
}
