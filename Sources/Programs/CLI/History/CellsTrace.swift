// CellsTrace.swift - the answers of several clusters to one `trace`, as one answer.
//
// Gives     `posthouse.trace/1`, in which each message and gap names its `cell`. `unanswered` lists
//           the cells that are missing from it.

import CommandIO
import Primitives

struct CellsTrace {
    let json: JSON
    /// The failure of each cell that has not answered, with its name in the message.
    let failures: [CommandFailure]

    /// - Parameter limit: the newest so many messages are kept.
    init(_ answers: [(name: String, result: Result<JSON, CommandFailure>)], limit: Int) {
        var (messages, gaps, unanswered): ([JSON], [JSON], [JSON]) = ([], [], [])
        var (failures, beginnings, hasMore): ([CommandFailure], [String], Bool) = ([], [], false)
        for (name, result) in answers {
            switch result {
            case .success(let answer):
                messages += Self.marked(answer["messages"], name)
                gaps += Self.marked(answer["gaps"], name)
                hasMore = hasMore || answer["more"]?.asFlag == true
                if let oldest = answer["oldest"]?.asText { beginnings.append(oldest) }
            case .failure(let failure):
                unanswered.append(["cell": .text(name), "error": .text(failure.message)])
                let message = "the cell \(Human.safe(name)) is left out: \(failure.message)"
                failures.append(CommandFailure(failure.status, message))
            }
        }
        // Times have one format and zone, so they sort as text.
        messages.sort { Self.time($0) > Self.time($1) }
        self.failures = failures
        self.json = [
            "schema": "posthouse.trace/1", "messages": .list(Array(messages.prefix(max(0, limit)))),
            "gaps": .list(gaps), "more": .flag(hasMore || messages.count > limit),
            "oldest": JSON(beginnings.max()), "unanswered": .list(unanswered),
        ]
    }

    private static func marked(_ list: JSON?, _ cell: String) -> [JSON] {
        (list?.asList ?? []).map { item in
            guard case .object(let members) = item else { return item }
            return .object([JSON.Member(name: "cell", value: .text(cell))] + members)
        }
    }

    private static func time(_ message: JSON) -> String {
        message["events"]?.asList?.first?["time"]?.asText ?? ""
    }
}
