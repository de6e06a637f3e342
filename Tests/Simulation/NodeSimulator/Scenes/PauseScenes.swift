// PauseScenes.swift - scenes in which a provider's replies pause the mail of all nodes.

import Charges
import MailQueue
import Primitives
import SMTP
import Settings

extension Stage {
    private static let statedPause = Duration.seconds(25)
    private static let publishedWait = Duration.seconds(600)
    private static let listed = Reply(
        554, EnhancedCode(5, 7, 1), "Client host [192.0.2.1] blocked using zen.spamhaus.org")
    private static let overQuota = Reply(
        421, EnhancedCode(4, 7, 28), "We have detected an unusual rate of mail from your IP address"
    )

    static func pauseAfterBlock(_ settings: inout Settings) {
        var (provider, rule) = (Settings.Provider(), Settings.ReplyRule())
        (rule.reply, rule.reaction) = (.init("blocked using"), .pause(Self.statedPause))
        (provider.name, provider.domains, provider.rules) = ("strict", [Self.domain], [rule])
        settings.providers = [provider]
    }

    /// The pause holds on all nodes and outlives the leader. One probe follows it.
    func playBlocked() {
        self.script = { stage, _ in stage == .mail ? .init(reply: Self.listed) : nil }
        let refused = self.send()
        self.wait(for: "refusal", within: .seconds(5)) { !self.steps(.mail).isEmpty }
        let refusedAt = self.now
        self.wait(.seconds(1))
        self.script = { stage, _ in
            stage == .recipient && self.steps(.verdict).isEmpty
                ? .usual(at: stage, after: .seconds(2)) : nil
        }
        let paused = self.send(24)
        self.wait(self.world.draw(.seconds(1), .seconds(20)))
        self.truth.nodes.first(where: \.leads)?.kill()
        self.waitForArrival(of: paused, within: .seconds(60))
        // The refused message waits for its first retry: a minute, and up to a tenth more.
        self.waitForArrival(of: refused, within: refusedAt + .seconds(70) - self.now)
        guard let first = self.steps(.verdict).first?.time else { return }
        let probes = self.steps(.mail, after: refusedAt).filter { $0.time < first }
        let connections = self.steps(.greeting, after: refusedAt).count { $0.time < first }
        self.expect(
            probes.allSatisfy { $0.time - refusedAt >= Self.statedPause - .milliseconds(200) },
            "the pause ends early")
        self.expect(
            probes.count == 1 && connections == 1,
            "\(probes.count) probes use \(connections) connections")
    }

    /// One refusal pauses nothing. Confirmed ones pause for the published time, and so does a
    /// probe.
    func playPublishedWait() {
        self.script = { stage, _ in
            stage == .verdict && self.steps(.verdict).count == 1
                ? .init(reply: Self.overQuota) : nil
        }
        var recipients = self.send()
        self.wait(.seconds(1))
        self.waitForArrival(of: self.send(10), within: .seconds(5))
        self.script = { stage, _ in stage == .verdict ? .init(reply: Self.overQuota) : nil }
        recipients += self.send(60)
        self.wait(.seconds(20))
        for isLast in [false, true] {
            let refusedAt = self.steps(.verdict).last?.time ?? self.now
            if isLast { self.script = { _, _ in nil } }
            self.wait(for: "probe", within: Self.publishedWait + .seconds(30)) {
                !self.steps(.verdict, after: refusedAt).isEmpty
            }
            let silence = self.now - refusedAt
            self.expect(silence > Self.publishedWait - .seconds(20), "a probe follows \(silence)")
        }
        self.waitForArrival(of: recipients, within: ProviderChecks.learntRateTime)
    }
}
