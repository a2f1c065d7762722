namespace KvStore.Cli.Import;

/// <summary>The result of an import. <c>kvstore import --json</c> serializes this type.</summary>
/// <param name="KeysCopied">How many keys the initial copy sent to the target.</param>
/// <param name="KeysVerified">How many keys were compared at the end.</param>
/// <param name="Missing">The data that the source has and the target does not.</param>
/// <param name="ExtraKeys">
/// Keys that exist only in the target. They are searched for only if the source is a server with fewer keys.
/// </param>
internal sealed record ImportReport(
    long KeysCopied, long KeysVerified, IReadOnlyList<MissingData> Missing, IReadOnlyList<string> ExtraKeys)
{
    public bool Complete => Missing.Count == 0;
}
