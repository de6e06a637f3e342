import Testing

/// Each export asks to suppress Ann. Cy, where she appears, still gets mail.
@Suite("suppress import, with the providers' exports")
struct SuppressExportTests {
    struct Export: CustomTestStringConvertible {
        var testDescription: String
        var text: String
        var reason: String
        /// Every time is this one, where the export has any.
        var time: String? = "2026-03-02T22:00:00.000Z"

        init(_ name: String, reason: String, hasTime: Bool = true, _ text: String) {
            (self.testDescription, self.reason, self.text) = (name, reason, text)
            if !hasTime { self.time = nil }
        }
    }

    private static let chimp = #""Email Address",Name,Address,MEMBER_RATING,OPTIN_TIME"#
    private static let tables = [
        Export(
            "SendGrid bounces", reason: #"550 <ann@a.example>: "gone", sorry"#,
            """
            status,reason,email,created
            5.1.1,"550 <ann@a.example>:
              ""gone"", sorry",ann@a.example,1772488800
            """),
        Export(
            "SendGrid spam reports", reason: "",
            "ip,email,created\n192.0.2.1,ann@a.example,1772488800\n"),
        Export(
            "Mailgun bounces", reason: "No mailbox",
            """
            address,code,error,created_at
            ann@a.example,550,No mailbox,"Mon, 02 Mar 2026 22:00:00 UTC"
            """),
        Export(
            "SES as text", reason: "COMPLAINT",
            "SUPPRESSEDDESTINATIONSUMMARIES\tann@a.example\t2026-03-02T23:00:00+01:00\tCOMPLAINT"),
        Export(
            "SES as text of the first AWS CLI", reason: "COMPLAINT",
            "SUPPRESSEDDESTINATIONSUMMARIES\tann@a.example\t1772488800.0\tCOMPLAINT"),
        Export(
            "Ghost", reason: "", hasTime: false,
            "email,subscribed_to_emails\ncy@a.example,true\nann@a.example,false"),
        Export(
            "Substack", reason: "", hasTime: false,
            "email,email_disabled\ncy@a.example,false\nann@a.example,true"),
        Export(
            "Buttondown", reason: "unsubscribed", hasTime: false,
            "email,subscriber_type\ncy@a.example,regular\nann@a.example,unsubscribed"),
        Export(
            "listmonk", reason: "blocklisted", hasTime: false,
            "email,status\ncy@a.example,enabled\nann@a.example,blocklisted"),
        Export(
            "a postal state", reason: "", hasTime: false,
            "City,State,email\nBaton Rouge,LA,ann@a.example"),
        Export(
            "a table with a status", reason: "Inactive: HardBounce",
            """
            Email Address,Status,Reason,Date
            cy@a.example,Active,HardBounce,2026-01-01
            ann@a.example,Inactive,HardBounce,2026-03-02 22:00
            """),
        Export(
            "Mailchimp's subscribed and unsubscribed, joined", reason: "unsubscribed: Too often",
            """
            \(chimp),LAST_CHANGED
            cy@a.example,Cy,"Shop @ the mill",2,"2020-01-01 08:00:00","2020-01-01 08:00:00"
            \u{FEFF}\(chimp),UNSUB_TIME,UNSUB_REASON,UNSUB_REASON_OTHER
            ann@a.example,Ann,,2,"2020-01-01 08:00:00","2026-03-02 22:00:00",OTHER,"Too often"
            """),
        Export(
            "Mailchimp's cleaned, in one table with others", reason: "cleaned",
            """
            \(chimp),UNSUB_TIME,CLEAN_TIME
            ann@a.example,Ann,,1,,,"2026-03-02 22:00:00"
            cy@a.example,Cy,,2,,,
            """),
        Export(
            "Mailchimp Transactional", reason: "hard-bounce",
            """
            email,reason,detail,created_at
            cy@a.example,soft-bounce,452 Full,2026-01-01 08:00:00.5
            ann@a.example,hard-bounce,550 Gone,2026-03-02 22:00:00.00001
            """),
        Export(
            "a status without a title", reason: "unsubscribed", hasTime: false,
            "cy@a.example;subscribed\nann@a.example;unsubscribed\n"),
    ]
    private static let answers = [
        Export(
            "SendGrid bounces", reason: "550 Gone",
            #"[{"created":1772488800,"email":"ann@a.example","reason":"550 Gone","status":"5.1.1"}]"#
        ),
        Export("SendGrid group", reason: "", hasTime: false, #"["ann\u0040a.example"]"#),
        Export(
            "Mailgun, two pages", reason: "",
            """
            {"items":[{"address":"ann@a.example","tags":["*"],
              "created_at":"Mon, 2 Mar 2026 17:00:00 -0500"}],"paging":{"next":"?a=x@b.example"}}
            {"items":[],"paging":{}}
            """),
        Export(
            "SES", reason: "BOUNCE",
            """
            {"SuppressedDestinationSummaries": [
              {"EmailAddress": "ann@a.example", "Reason": "BOUNCE", "LastUpdateTime": 1.7724888E9}]}
            """),
        Export(
            "Postmark suppressions", reason: "SpamComplaint",
            """
            {"Suppressions":[{"EmailAddress":"ann@a.example","SuppressionReason":"SpamComplaint",
              "Origin":"Recipient","CreatedAt":"2026-03-02T17:00:00-05:00"}]}
            """),
        Export(
            "Postmark bounces", reason: "HardBounce",
            """
            {"TotalCount":2,"Bounces":[
              {"Type":"HardBounce","Email":"cy@a.example","From":"x@b.example","Inactive":false},
              {"Type":"HardBounce","Email":"ann@a.example","From":"x@b.example","Inactive":true,
               "Content":"} ] \\" {","BouncedAt":"2026-03-02T22:00:00.0000000Z"}]}
            """),
        Export(
            "Mailchimp members", reason: "cleaned",
            """
            {"members":[
              {"email_address":"cy@a.example","status":"subscribed","member_rating":2},
              {"email_address":"ann@a.example","status":"cleaned","member_rating":1,
               "merge_fields":{"EMAIL":"x@b.example"},"last_changed":"2026-03-02T22:00:00+00:00"}],
             "total_items":2,"_links":[{"rel":"self"}]}
            """),
        Export(
            "JSON Lines", reason: "",
            """
            {"address":"cy@a.example","subscribed":true}
            {"address":"ann@a.example","subscribed":false,"timestamp":1772488800000}
            """),
    ]

    @Test(arguments: tables + answers)
    func `only those who get no more mail are added, with reason and time`(export: Export) {
        let windows = export.text.replacing("\n", with: "\r\n")
        let wide: [UInt8] =
            [0xFE, 0xFF] + windows.utf16.flatMap { [UInt8($0 >> 8), UInt8($0 & 0xFF)] }
        for bytes in [Array(export.text.utf8), [0xEF, 0xBB, 0xBF] + windows.utf8, wide] {
            let list = ImportedList(bytes: bytes, ["-o", "json"])
            #expect(list.reasons == ["ann@a.example": export.reason])
            #expect(list.times["ann@a.example"] == export.time)
            let active = export.text.contains("cy@") ? 1 : 0
            #expect(
                list.outcome.out == #"{"schema":"posthouse.suppressed/1","changed":1,"#
                    + #""addresses":1,"active":\#(active),"bad":0,"undated":0,"#
                    + #""import":"\#(list.importID)"}"# + "\n")
            #expect(list.outcome.status == 0 && list.outcome.messages.count == active + 1)
            #expect(list.outcome.messages.contains(list.undoAdvice))
        }
    }

    @Test func `an unknown state is named, and only an option adds its row`() {
        let text = "email,status\nann@a.example,aktiv\nbob@a.example,\ncy@a.example,active\ndi@a.x"
        let list = ImportedList(text)
        #expect(list.addresses == ["bob@a.example"] && list.outcome.status == 65)
        #expect(list.outcome.messages[0].hasPrefix(#"-:2: the state "aktiv" is not known"#))
        #expect(list.outcome.messages[1] == "-:5: the row has too few columns")
        #expect(ImportedList(text, "--all-rows").addresses.count == 3)
    }

    @Test func `a sender's own columns do not hide that someone has unsubscribed`() {
        let list = ImportedList(
            "email,State,UNSUB_TIME\nann@a.example,Ohio,2026-03-02\nbob@a.example,active,2026-03-02"
        )
        #expect(list.addresses == ["ann@a.example"] && list.outcome.status == 65)
        #expect(list.outcome.messages[0].hasPrefix("-:3: the row is active, yet"))
    }

    @Test(arguments: [("Status", "Inactive"), ("Active", "no")])
    func `a sender's own column suppresses no subscriber of Mailchimp`(title: String, own: String) {
        let list = ImportedList("Email Address,\(title),LEID\ncy@a.example,\(own),7")
        #expect(list.addresses.isEmpty && list.outcome.status == 65)
        #expect(list.outcome.messages[0].hasPrefix("-:2: the row is inactive, yet"))
    }

    @Test func `SES's text with the token of a next page is pointed out`() {
        let row = "SUPPRESSEDDESTINATIONSUMMARIES\tann@a.example\t1772488800.0\tBOUNCE\n"
        let list = ImportedList("AYAB/x+9==\n" + row + "AYAC\n" + row.replacing("ann", with: "bob"))
        #expect(list.addresses == ["ann@a.example", "bob@a.example"] && list.outcome.status == 0)
        #expect(list.outcome.messages.first?.contains("incomplete") == true)
    }

    @Test func `a value that looks like a title begins no new table`() {
        let list = ImportedList("email,origin,active\n,Recipient,no\ncy@a.example,Admin,yes\n")
        #expect(list.addresses.isEmpty && list.outcome.messages[0] == "-:2: the row has no address")
    }

    @Test(arguments: [
        "2026-03-02T23:30:00+0130", "2026-03-02 17:00:00-05", "2026/03/02 22:00",
        "2\u{A0}Mar\u{A0}2026\u{A0}22:00:00", "2.03.2026 22:00", "2026-03-02 23:00:00 +0100 CET",
    ])
    func `a time is read as other programs write it`(time: String) {
        let list = ImportedList("email,created\nann@a.example,\(time)\n")
        #expect(list.times == ["ann@a.example": "2026-03-02T22:00:00.000Z"])
    }

    @Test(arguments: ["01/02/2026", "26/03/02", "2099-01-01", "46083"])
    func `a time that is ambiguous or in the future costs only the date`(time: String) {
        let list = ImportedList("email,created\nann@a.example,\(time)\n")
        #expect(list.addresses == ["ann@a.example"] && list.times.isEmpty)
        #expect(list.outcome.status == 0)
        #expect(list.outcome.messages.first?.contains("1 (line 2: \(time);") == true)
    }

    @Test func `a long reason is cut between characters, and an option replaces it`() {
        let text = "email,reason\nann@a.example,x" + String(repeating: "ü", count: 99)
        #expect(ImportedList(text).reasons["ann@a.example"]?.utf8.count == 119)
        #expect(ImportedList(text, "--reason", "Moved").reasons == ["ann@a.example": "Moved"])
    }

    @Test func `missing pages are pointed out`() {
        let page = #"{"SuppressedDestinationSummaries":["ann@a.example"],"NextToken":"t"}"#
        for text in [page, #"{"members":["ann@a.example"],"total_items":2}"#] {
            #expect(ImportedList(text).outcome.messages.first?.contains("incomplete") == true)
        }
        let whole = ImportedList(page + #"{"Rest":["bob@a.example"]}"#)
        #expect(whole.outcome.messages == [whole.undoAdvice])
    }

    @Test(arguments: ["[]", #"{"items":[]}"#, "status,reason,email,created\n"])
    func `an export without rows is no error`(text: String) {
        #expect(ImportedList(text).outcome == Outcome(status: 0, out: "added 0\n", messages: []))
    }

    @Test(arguments: ["", #"{"message":"Forbidden"}"#, #"{"errors":[{"message":"No"}]}"#])
    func `a failed download is one`(text: String) {
        #expect(ImportedList(text).outcome.status == 65)
    }
}
