import Foundation
import Testing

/// Ann gets no more mail, and Cy does.
@Suite("suppress import, with columns that divide the rows")
struct SuppressColumnTests {
    @Test(arguments: [
        ("ID\tEmail\tOK\tOn hold\n1\tcy@a.example\t1\t0\n2\tann@a.example\t1\t1", "on hold=1"),
        ("Name,Email,Accepts Ads\nCy,cy@a.example,yes\nAnn,ann@a.example,No", "Accepts Ads=no"),
        ("email;Austritt\ncy@a.example;\nann@a.example;14.03.2026", "Austritt=date"),
        ("email,type\ncy@a.example,weich\nann@a.example,hart", "type=hart"),
        ("email,reason,lifted\ncy@a.example,bounce,t\nann@a.example,bounce,f", "lifted=f"),
        ("cy@a.example,x\nann@a.example", "2="),
        (#"[{"email":"cy@a.example"},{"email":"ann@a.example","left":true}]"#, "left=true"),
    ])
    func `nothing is added until the column is explained`(text: String, condition: String) {
        let list = ImportedList(text)
        #expect(list.addresses.isEmpty && list.outcome.status == 65)
        #expect(list.outcome.messages.count { $0.contains("divides the rows") } == 1)
        #expect(ImportedList(text, "--stop-if", condition).addresses == ["ann@a.example"])
        let title = String(condition.prefix { $0 != "=" })
        #expect(ImportedList(text, "--ignore", title).addresses.count == 2)
        #expect(ImportedList(text, "--stop-if", "mistyped=1").addresses.isEmpty)
    }

    @Test(arguments: [
        ("email,type\nann@a.example,marketing", "type=marketing"),
        ("email,Accepts Marketing\nann@a.example,no", "Accepts Marketing=no"),
        (#"[{"email":"ann@a.example","suppression_scope":"news"}]"#, "suppression_scope=news"),
        (
            "email,status,Suppressed by\ncy@a.example,subscribed,\nann@a.example,subscribed,rule",
            "Suppressed by=rule"
        ),
    ])
    func `a column that may state a cause is asked about, even with one value`(
        text: String, condition: String
    ) {
        let list = ImportedList(text)
        #expect(list.addresses.isEmpty && list.outcome.status == 65)
        #expect(list.outcome.messages.count { $0.contains("may say why") } == 1)
        #expect(
            ImportedList(text, "--stop-if", condition, "--list", "*").addresses == ["ann@a.example"]
        )
        let title = String(condition.prefix { $0 != "=" })
        #expect(ImportedList(text, "--ignore", title).outcome.status == 0)
    }

    @Test(arguments: [
        "email,type\nann@a.example,", "email,reason,bounce_subtype\nann@a.example,bounce,NoEmail",
        "email,status,kind,Bounces\ncy@a.example,subscribed,html,0\nann@a.example,cleaned,html,3",
    ])
    func `such a column needs no answer if it is empty, or the cause is known`(text: String) {
        let list = ImportedList(text)
        #expect(list.addresses == ["ann@a.example"] && list.outcome.status == 0)
    }

    @Test func `SparkPost's opt-out lets transactional mail pass`() {
        let text = "recipient,type,source\nann@a.example,non_transactional,List Unsubscribe\n"
        #expect(ImportedList(text, "--account", "shop").lists == ["ann@a.example": "**"])
        let mixed = text + "bob@a.example,transactional,Bounce Rule\n"
        #expect(ImportedList(mixed, "--account", "shop").outcome.status == 65)
        let answered = ImportedList(
            mixed, "--account", "shop", "--ignore", "source", "--stop-if", "type=transactional",
            "--stop-if", "type=non_transactional")
        #expect(answered.addresses.count == 2 && answered.lists == ["ann@a.example": "**"])
    }

    @Test func `Klaviyo's suppressions outweigh its consent, and an unknown one is named`() {
        let text = """
            Email,Email Marketing Consent,Email Suppressions
            ann@a.example,SUBSCRIBED,HARD_BOUNCE
            bob@a.example,SUBSCRIBED,"[""SPAM_COMPLAINT"", ""HARD_BOUNCE""]"
            cy@a.example,NEVER_SUBSCRIBED,[]
            di@a.example,UNSUBSCRIBED,
            ed@a.example,SUBSCRIBED,SOMETHING_NEW
            """
        let list = ImportedList(text, "--account", "shop")
        let causes = [
            "ann@a.example": "bounce", "bob@a.example": "complaint", "di@a.example": "unsubscribe",
        ]
        #expect(list.causes == causes && list.addresses.count == 3 && list.outcome.status == 65)
        #expect(list.outcome.messages[0].hasPrefix(#"-:6: the state "SOMETHING_NEW" is not known"#))
    }

    @Test(arguments: [("a", 1), ("-", 2), ("", 0), ("a z", 0)])
    func `a terminal is asked`(answer: String, added: Int) throws {
        let folder = Folder()
        try "email;Abgemeldet\ncy@a.example;nein\nann@a.example;ja"
            .write(toFile: folder.path + "/list", atomically: false, encoding: .utf8)
        let list = ImportedList(bytes: [], file: folder.path + "/list", typed: [answer])
        #expect(list.addresses == Array(["ann@a.example", "cy@a.example"].prefix(added)))
        withExtendedLifetime(folder) {}
    }

    @Test(arguments: [12, 13]) func `a column with many values is no state`(count: Int) {
        let rows = (0..<30).map { "u\($0)@a.example,\($0 % count)\n" }
        #expect(ImportedList("email,x\n" + rows.joined()).addresses.isEmpty == (count == 12))
    }

    @Test(arguments: [
        ("email,type\ncy@a.example,soft\n'ann@a.example,hard", "bounce"),
        ("email,event,x\ncy@a.example,bounce,temporary\nann@a.example,bounce,permanent", "bounce"),
        ("email,unsubscribed\ncy@a.example,f\nann@a.example,t", "unsubscribe"),
        ("email,unsubscribed_at\ncy@a.example,0000-00-00\nann@a.example,2026-03-02", "unsubscribe"),
        ("email,reason\nann@a.example,SpamComplaint", "complaint"),
    ])
    func `a known column decides, and gives the cause`(text: String, cause: String) {
        let list = ImportedList(text, "--account", "shop")
        #expect(list.addresses.count == 1 && list.causes == ["ann@a.example": cause])
    }

    @Test func `a row keeps its list, unless its mailbox is gone`() {
        let text = "email,list,reason\nann@a.example,news,\nbob@a.example,news,bounce"
        #expect(ImportedList(text, "--account", "shop").lists == ["ann@a.example": "news"])
    }
}
