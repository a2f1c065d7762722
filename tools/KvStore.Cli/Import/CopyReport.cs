namespace KvStore.Cli.Import;

/// <summary>The result of an import. <c>kvstore import --json</c> serializes this type.</summary>
/// <param name="KeysCopied">How many keys the initial copy sent to the target.</param>
/// <param name="KeysVerified">How many keys were compared at the end.</param>
/// <param name="Missing">The data that the source has and the target does not.</param>
/// <param name="Skipped">What was left out on purpose: empty collections, and databases that were not chosen.</param>
/// <param name="ExtraKeys">
/// Keys that exist only in the target. They are searched for only if the source is a server, in the databases in which
/// it has fewer keys.
/// </param>
internal sealed record ImportReport(
    long KeysCopied,
    long KeysVerified,
    IReadOnlyList<ReportItem> Missing,
    IReadOnlyList<ReportItem> Skipped,
    IReadOnlyList<ReportItem> ExtraKeys)
{
    public bool Complete => Missing.Count == 0;

    /// <summary>Merges the reports on the masters of a cluster.</summary>
    public static ImportReport Combine(IReadOnlyList<ImportReport> reports) => new(
        reports.Sum(report => report.KeysCopied),
        reports.Sum(report => report.KeysVerified),
        [.. reports.SelectMany(report => report.Missing)],
        [.. reports.SelectMany(report => report.Skipped)],
        [.. reports.SelectMany(report => report.ExtraKeys)]);
}
