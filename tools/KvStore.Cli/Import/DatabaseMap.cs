using KvStore.Cli.Infrastructure;
using KvStore.Resp;

namespace KvStore.Cli.Import;

/// <summary>
/// Decides which database of the target receives each database of the source. Two are never merged. Thread-safe.
/// </summary>
/// <remarks>
/// If the operator names no database, each one keeps its number. Otherwise a single database is copied: the source's
/// defaults to 0, and the target's to the same number as the source's.
/// </remarks>
/// <param name="namedSource">The source database that the operator named, or null.</param>
/// <param name="namedTarget">The target database that the operator named, or null.</param>
internal sealed class DatabaseMap(
    int? namedSource, int? namedTarget, ImportTarget target, CancellationToken cancellationToken)
{
    // The target's error for SELECT, or null if it succeeds. Asking works where CONFIG GET databases is disabled.
    private readonly ConcurrentDictionary<int, string?> _selectErrors = new() { [0] = null };

    /// <summary>The only source database that is copied, or null if all are.</summary>
    public int? OnlySource { get; } = namedSource ?? (namedTarget is null ? null : 0);

    /// <summary>Whether the operator chose the source database, so that the others do not count as missing.</summary>
    public bool IsSourceChosen => namedSource is not null;

    /// <summary>Checks that the target has the database into which a single database is to be copied.</summary>
    /// <exception cref="CliException">It does not.</exception>
    public void CheckTarget()
    {
        if ((namedTarget ?? namedSource) is { } database && GetSelectError(database) is { } error)
        {
            throw new CliException(
                $"{target} has no database {database} ({error}). Choose another, as in --to {target}/0.");
        }
    }

    /// <summary>Returns the target's database for one of the source, or null if that one is not copied.</summary>
    public int? ToTarget(int source)
    {
        if (OnlySource is not null)
        {
            return source == OnlySource ? namedTarget ?? source : null;
        }

        return GetSelectError(source) is null ? source : null;
    }

    /// <summary>Returns the source's database for one of the target, or null if that one is not written.</summary>
    public int? ToSource(int database) =>
        OnlySource is not { } source ? database : ToTarget(source) == database ? source : null;

    /// <summary>Explains why a database of the source is not copied, and what to do about it.</summary>
    public ReportItem DescribeOmitted(int source, long keyCount)
    {
        var reason = (namedSource, namedTarget) switch
        {
            (not null, _) => $"only database {namedSource} was asked for",
            (_, not null) => $"--to names one database; remove its /{namedTarget} to copy all of them",
            _ => $"the target has no such database ({GetSelectError(source)}); "
                + $"copy it into an unused one with --database {source} --to {target}/N",
        };
        return new ReportItem(source, $"{keyCount} {(keyCount == 1 ? "key" : "keys")}: {reason}");
    }

    private string? GetSelectError(int database) =>
        _selectErrors.TryGetValue(database, out var error) ? error : _selectErrors.GetOrAdd(database, TrySelect);

    private string? TrySelect(int database)
    {
        using var connection = new TargetConnection(target, cancellationToken);
        var reply = connection.Send(RespClient.Command($"SELECT {database}"))[0];
        return reply.Kind == ReplyKind.Error ? reply.ToText() : null;
    }
}
