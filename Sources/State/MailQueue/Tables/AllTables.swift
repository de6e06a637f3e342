// AllTables.swift - the list of the replicated tables.
//
// To add    one: declare it in a file of this folder, with an id that no other table has ever had,
//           and add its line here. See Docs/Contributing.md, "Add a table".

package import Tables

extension MailQueue {
    /// `any`: the list has one type for each table.
    package static let allTables: [any TableRow.Type] = [
        Suppression.self,  // 1
        SuppressionSettings.self,  // 2
        Suspect.self,  // 3
        SiteRefusals.self,  // 4
        PolicyRow.self,  // 5
        WebhookRow.self,  // 6
        IdempotencyRow.self,  // 7
        UserHour.self,  // 8
        RuleRow.self,  // 9
        KeyringRow.self,  // 10
        AuthorityRow.self,  // 13
        MemberKey.self,  // 14
        TokenRecord.self,  // 15
        SettingsVersion.self,  // 16
        AdoptedObject.self,  // 17
        AccessKey.self,  // 20
        AuditRow.self,  // 21
        ClusterUser.self,  // 23
        SigningDomain.self,  // 24
        MemberPass.self,  // 26
        MemberZone.self,  // 27
        RefreshGrant.self,  // 33
        ManagedAccount.self,  // 35
        AccountWebhook.self,  // 40
        WebhookProgress.self,  // 41
        WebhookWatermark.self,  // 42
        AccountSuppression.self,  // 44
        AccountSuspect.self,  // 45
        AccountKeyRow.self,  // 48
        KeyCount.self,  // 49
        MarkSecret.self,  // 52
        ReportReceipt.self,  // 55
        Acquittal.self,  // 56
        KeptReport.self,  // 57
        KeptReportContent.self,  // 58
        OpenStatistics.self,  // 59
        ClosedStatistics.self,  // 60
        BrakeRecord.self,  // 61
        BrakeWarning.self,  // 62
        BrakePolicy.self,  // 63
        Annotation.self,  // 64
    ]
}
