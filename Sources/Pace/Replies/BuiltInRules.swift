// BuiltInRules.swift - finds the first built-in rule that fits a refusal.

import SMTP

enum BuiltInRules {
    static func judge(_ reply: Reply, at stage: ReplyStage, site: String) -> Judgement {
        let text = ReplyPatternText(reply)
        if text.has("greylist") {
            return Judgement(
                replyClass: .greylisted, scope: .recipient, rule: "greylisted",
                action: .defer(.seconds(300)))
        }
        if text.has("blocked using") {
            return Judgement(
                replyClass: .reputationBlock, scope: .source, rule: "address-listed",
                action: .pause(.seconds(3600)), alerts: true)
        }
        if text.has("too many connections") {
            return Judgement(
                replyClass: .rateLimited, scope: .source, rule: "connections",
                action: .fewerConnections)
        }
        if text.has("rate limit") {
            return Judgement(
                replyClass: .rateLimited, scope: .source, rule: "rate", action: .slower)
        }
        return .unmatched
    }
}

private struct ReplyPatternText {
    let text: String
    init(_ reply: Reply) { self.text = reply.summary.lowercased() }
    func has(_ words: String) -> Bool { self.text.contains(words) }
}
