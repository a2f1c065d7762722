namespace KvStore.Storage;

/// <summary>
/// Databases that share a limit and a policy: one that has a setting of its own, or all of the others. Immutable.
/// </summary>
/// <param name="OwnDatabase">The database with a setting of its own; null for the others.</param>
/// <param name="Databases">The numbers of the databases, in ascending order.</param>
/// <param name="MaxBytes">The limit on the sum of their <see cref="KeyCounts.SizeBytes"/>; 0 for none.</param>
public sealed record EvictionGroup(int? OwnDatabase, int[] Databases, long MaxBytes, EvictionPolicy Policy)
{
    /// <inheritdoc/>
    public bool Equals(EvictionGroup? other) => other is not null
        && (OwnDatabase, MaxBytes, Policy) == (other.OwnDatabase, other.MaxBytes, other.Policy)
        && Databases.AsSpan().SequenceEqual(other.Databases);

    /// <inheritdoc/>
    public override int GetHashCode() => HashCode.Combine(OwnDatabase, MaxBytes, Policy);
}
