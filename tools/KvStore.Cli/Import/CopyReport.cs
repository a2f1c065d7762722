namespace KvStore.Cli.Import;

/// <summary>The result of an import, or of an export to a server. <c>--json</c> serializes this type.</summary>
/// <param name="KeysCopied">How many keys the initial copy sent to the target.</param>
/// <param name="KeysVerified">How many keys were compared at the end.</param>
/// <param name="Missing">The data that the source has and the target does not.</param>
/// <param name="Skipped">What was left out on purpose: empty collections, and databases that were not chosen.</param>
/// <param name="ExtraKeys">Keys that exist only in the target. An import from a server searches for them.</param>
internal sealed record CopyReport(
    long KeysCopied,
    long KeysVerified,
    IReadOnlyList<ReportItem> Missing,
    IReadOnlyList<ReportItem> Skipped,
    IReadOnlyList<ReportItem> ExtraKeys)
{
    public bool Complete => Missing.Count == 0;

    /// <summary>What to enter in <c>redis-cli</c> to create the source's search indexes on the target.</summary>
    public IReadOnlyList<string> IndexCommands { get; init; } = [];

    /// <summary>Merges the reports on the masters of a cluster.</summary>
    public static CopyReport Combine(IReadOnlyList<CopyReport> reports) => new(
        reports.Sum(report => report.KeysCopied),
        reports.Sum(report => report.KeysVerified),
        Merge(reports.SelectMany(report => report.Missing)),
        Merge(reports.SelectMany(report => report.Skipped)),
        [.. reports.SelectMany(report => report.ExtraKeys)])
    {
        IndexCommands = [.. reports.SelectMany(report => report.IndexCommands)],
    };

    public static void WriteText(TextWriter output, CopyReport report)
    {
        ReportItem.WriteList(output, "These keys exist only in the target and were left in place:", report.ExtraKeys);
        ReportItem.WriteList(output, "Skipped:", report.Skipped);
        foreach (var line in SearchIndexes.Present(report.IndexCommands))
        {
            output.WriteLine(line);
        }

        ReportItem.WriteList(output, "The target is missing:", report.Missing);
        if (report.Complete)
        {
            var data = report.Skipped.Count == 0 ? "data" : "other data";
            output.WriteLine($"The target has all of the source's {data}. Keys verified: {report.KeysVerified:N0}.");
        }
    }

    // What is outside the databases concerns the whole target, so each master's importer has reported it.
    private static List<ReportItem> Merge(IEnumerable<ReportItem> items)
    {
        var reasons = new HashSet<string>();
        return [.. items.Where(item => item.Database is not null || reasons.Add(item.Reason))];
    }
}
