// Report.swift - reads a delivery report with parsers that are not ours.

import Foundation

/// What Python's `email` and flufl.bounce see in a report, as `name=value` lines.
func readReport(_ content: String) throws -> [String: String] {
    let script = """
        import email, email.policy, sys
        from flufl.bounce import all_failures
        raw = sys.stdin.buffer.read()
        m = email.message_from_bytes(raw, policy=email.policy.default)
        _, permanent = all_failures(email.message_from_bytes(raw))
        parts = list(m.iter_parts())
        status = parts[1].get_payload()
        print('permanent=' + ','.join(sorted(a.decode() for a in permanent)))
        for group in status[1:]:
            for name, value in group.items():
                print(name + '=' + value)
        """
    let ended = try run("/usr/bin/python3", ["-c", script], input: content)
    guard ended.status == 0 else { throw Failure("\(ended.errorText)\n\(content)") }
    var fields: [String: String] = [:]
    for line in ended.outputText.split(separator: "\n") {
        let pair = line.split(separator: "=", maxSplits: 1, omittingEmptySubsequences: false)
        if pair.count == 2 { fields[String(pair[0])] = String(pair[1]) }
    }
    return fields
}
