namespace KvStore.Storage;

/// <summary>What one or more applies have done to the state machine, in bytes before compression.</summary>
/// <param name="Logged">The size of their entries, which measures the load.</param>
/// <param name="Written">The size of the rows that they have written, without deletions.</param>
/// <param name="Replaced">The size of the stored rows that they have deleted or overwritten, as far as known.</param>
/// <param name="Blobs">The size of the top-level values that reach <see cref="IStorageEngine.MinBlobBytes"/>.</param>
internal readonly record struct AppliedBytes(long Logged, long Written, long Replaced, long Blobs = 0)
{
    public static AppliedBytes operator +(AppliedBytes a, AppliedBytes b) =>
        new(a.Logged + b.Logged, a.Written + b.Written, a.Replaced + b.Replaced, a.Blobs + b.Blobs);
}
