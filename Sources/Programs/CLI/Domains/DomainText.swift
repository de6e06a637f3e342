// DomainText.swift - domains and their DNS records, for people.

package import API
import CommandIO
import DKIM
import Primitives
import QueueModel

extension APISession {
    /// After `add` and `rotate`. People get the plan, which may also change records. A script gets
    /// only the domain's own records on standard output, since it may append them to a zone file.
    func showRecords(_ answer: Answer<DomainDocument>) {
        let terminal = self.terminal
        guard self.output == .table else { return self.show(answer) { _ in "" } }
        let (domain, records) = (Human.safe(answer.value.domain), answer.value.records)
        let next = records.filter { $0.state == DomainDocument.Record.State.next.rawValue }
        let plan = self.planText(of: answer.value)
        if terminal.screen() != nil {
            terminal.write(plan + "\n")
        } else {
            terminal.tell(plan)
            for record in next.isEmpty ? records : next { terminal.write(record.zoneLine + "\n") }
        }
        for retired in answer.value.retired { terminal.tell(retired.advice(at: terminal.now())) }
        let meanwhile =
            answer.value.hasLostKey ? "the old key is lost, so mail waits" : "the old key signs"
        let account = answer.value.account.map { Human.safe($0) }
        let isShared = account.flatMap { Platform.name(ofOwner: $0) } != nil
        let senders = account.map { isShared ? "accounts with --senders" : "account \($0)" }
        let effect =
            senders.map { "\($0) may send from \(domain)" }
            ?? "all nodes sign the mail of \(domain)"
        let outlook =
            !next.isEmpty
            ? "\(meanwhile) until the new record is seen; then all nodes switch by themselves"
            : answer.value.isVerified
                ? effect : "\(effect) once the \(account == nil ? "" : "DKIM ")record is seen"
        terminal.tell("\(outlook). Check with: posthouse dns \(answer.value.words)")
    }
}

extension DomainDocument {
    /// What names it in a command.
    fileprivate var words: String {
        Human.safe(self.domain + (self.account.map { " --account \($0)" } ?? ""))
    }

    fileprivate var hasLostKey: Bool {
        self.records.contains { $0.state == Record.State.lost.rawValue }
    }

    /// The state of the domain and of its keys.
    ///
    /// - Parameter now: milliseconds since 1970.
    func page(at now: Int64) -> String {
        let state =
            self.hasLostKey ? "its key is lost" : self.isVerified ? "verified" : "not verified"
        var lines = ["\(self.domain): \(state)"]
        if self.isDeclared { lines.append("it is declared in the settings") }
        if self.isDisabled { lines.append("it is disabled, because its [[domain]] was removed") }
        if let end = self.verifiedUntil {
            lines.append("its record has gone; publish it again before \(end.prefix(16))Z")
        }
        for record in self.records where record.isKey {
            lines += ["", "key \(record.selector): \(record.meaning(self.words))"]
            // The plan has the fields of a record that is still to be published.
            if record.dns == "fits" {
                lines += DNSPlanDocument.Record(record).form(in: self.domain).safeToPrint
            }
            lines.append("  DNS now  \(record.problem ?? record.verdict)")
        }
        for file in self.files {
            let cause = file.isAdopted ? "adopted" : "its key was removed"
            let note = file.isInUse ? "" : "; \(cause), so the file is unused and may be deleted"
            lines += ["", "key \(file.selector): \(file.place)\(note)"]
        }
        if !self.retired.isEmpty { lines += [""] + self.retired.map { $0.advice(at: now) } }
        return Human.lines(lines)
    }
}

extension DomainDocument.Record {
    var isKey: Bool { self.purpose == "dkim" }

    fileprivate var verdict: String { self.dns == "fits" ? "the record fits" : self.dns }

    var zoneLine: String {
        guard self.type == "TXT" else {
            return Human.safe("\(self.name). IN \(self.type) \(self.value).")
        }
        return Human.safe(KeyRecord.zoneLine(self.name, text: self.value))
    }

    package func meaning(_ domain: String) -> String {
        switch State(rawValue: self.state) {
        case .active: self.isVouched ? "signs, since an operator vouches for it" : "signs"
        case .pending: "signs once its record fits"
        case .next: "replaces the old key once its record fits"
        case .lost: "lost with the seal key, so mail waits; run posthouse domain add \(domain)"
        case nil: self.state
        }
    }
}

extension DomainDocument.File {
    var place: String { self.path ?? "a file on another node" }
}

extension DomainDocument.Retired {
    func advice(at now: Int64) -> String {
        let isDue = WallTime(rfc3339: self.deleteAfter).map { $0.milliseconds <= now } == true
        let when =
            isDue ? "now" : "after \(self.deleteAfter.prefix(16))Z, when its mail has arrived"
        return Human.safe("delete the old record \(self.name) \(when)")
    }
}
