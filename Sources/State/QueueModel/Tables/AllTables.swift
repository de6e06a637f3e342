// AllTables.swift - the list of the replicated tables.
//
// To add    one: declare it in a file of this folder, with an id that no other table has ever had,
//           and add its line here. See Docs/Contributing.md, "Add a table".

package import Tables

extension ClusterRecords {
    /// `any`: the list has one type for each table.
    package static let allTables: [any TableRow.Type] = [
        Suppression.self,  // 1
        SuppressionSettings.self,  // 2
        FirstBounce.self,  // 3
        ProviderRefusals.self,  // 4
        STSPolicyRow.self,  // 5
        WebhookRow.self,  // 6
        IdempotencyRow.self,  // 7
        UserHourlyCount.self,  // 8
        RuleRow.self,  // 9
        SealKeyringRow.self,  // 10
        AuthorityRow.self,  // 13
        MemberKey.self,  // 14
        JoinTokenRecord.self,  // 15
        SettingsVersion.self,  // 16
        AdoptedObject.self,  // 17
        APIKey.self,  // 20
        AuditRow.self,  // 21
        ClusterUser.self,  // 23
        SigningDomain.self,  // 24
        MemberPass.self,  // 26
        MemberZone.self,  // 27
        RefreshGrant.self,  // 33
        AccountRow.self,  // 35
        AccountWebhook.self,  // 40
        WebhookProgress.self,  // 41
        WebhookWatermark.self,  // 42
        AccountSuppression.self,  // 44
        AccountFirstBounce.self,  // 45
        AccountIdempotencyRow.self,  // 48
        IdempotencyKeyCount.self,  // 49
        FeedbackSecret.self,  // 52
        ReportReceipt.self,  // 55
        ClearedBounce.self,  // 56
        ReportForReview.self,  // 57
        ReportForReviewContent.self,  // 58
        OpenStatistics.self,  // 59
        ClosedStatistics.self,  // 60
        BrakeRecord.self,  // 61
        BrakeWarning.self,  // 62
        BrakePolicy.self,  // 63
        Annotation.self,  // 64
        MemberMemory.self,  // 70
        Platform.self,  // 76
        KeyUse.self,  // 77
        AddressKeys.self,  // 80
        ErasureRequest.self,  // 81
        HistoryErasure.self,  // 82
        KeptMessage.self,  // 110
        KeptCopy.self,  // 111
        ProviderPeriod.self,  // 120
        ProviderOutages.self,  // 121
        PendingSuppression.self,  // 122
        BulkSenders.self,  // 123
        LiftedEntry.self,  // 124
        BounceThrottle.self,  // 130
        MemberRetention.self,  // 150
        // 165 is `SavedSourcePause` and 251 is `SavedWarmUp`, which only backups have.
        KnownRecipient.self,  // 171
        UnknownRecipient.self,  // 172
        LookupHead.self,  // 174
        LookupPage.self,  // 175
        ACMECertificate.self,  // 190
        OwnedIdempotencyRow.self,  // 215
        KeyVolume.self,  // 210
        KeySurge.self,  // 211
        NotifiedProblem.self,  // 239
    ]
}
