namespace KvStore.Storage;

/// <summary>Checks the format version of stored data.</summary>
internal static class StoredFormat
{
    /// <summary>Enforces Rule 16: a node must not touch data in a format that it cannot read.</summary>
    public static void ThrowIfTooNew(int format, string subject)
    {
        if (format > FormatVersions.Latest)
        {
            throw new StorageException(
                $"{subject} was written by a newer release: it has format {format}, and this release reads formats "
                + $"up to {FormatVersions.Latest}. Use the newer release.");
        }
    }

    /// <summary>Refuses data of a format before <see cref="FormatVersions.Oldest"/>.</summary>
    public static void ThrowIfTooOld(int format, string subject)
    {
        if (format < FormatVersions.Oldest)
        {
            throw new DataTooOldException(subject);
        }
    }
}
