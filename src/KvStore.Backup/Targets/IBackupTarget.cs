namespace KvStore.Backup;

/// <summary>A flat store of named objects that holds backups, in a directory, S3 or Azure Blob Storage.</summary>
/// <remarks>
/// <para>
/// The interface has no conditional writes and no renames, because S3-compatible servers implement them unreliably.
/// Some also accept an upload that does not match its checksum. Callers therefore use unique names, keep their own
/// hashes, and read back what they wrote.
/// </para>
/// <para>
/// Names follow <see cref="ObjectName"/>. Objects are held in memory, so they should not exceed some tens of megabytes.
/// All methods are thread-safe, return without blocking, and throw <see cref="BackupTargetException"/> if the target
/// fails or stops responding. A put or delete that fails or is canceled may still take effect, even later.
/// </para>
/// </remarks>
public interface IBackupTarget : IDisposable
{
    /// <summary>The directory or URL, for messages. It contains no secrets.</summary>
    string Location { get; }

    /// <summary>Stores an object durably, replacing any object of that name.</summary>
    Task PutAsync(string name, ReadOnlyMemory<byte> content, CancellationToken cancellationToken);

    /// <summary>Returns an object's content, or null if there is no object of that name.</summary>
    Task<byte[]?> GetAsync(string name, CancellationToken cancellationToken);

    /// <summary>Returns the objects whose names start with <paramref name="prefix"/>, in ordinal order.</summary>
    /// <param name="prefix">Any beginning of a name; empty for all objects. It need not end with a slash.</param>
    Task<IReadOnlyList<BackupObject>> ListAsync(string prefix, CancellationToken cancellationToken);

    /// <summary>Deletes an object. Succeeds if there is no object of that name.</summary>
    Task DeleteAsync(string name, CancellationToken cancellationToken);
}

/// <summary>An object in the listing of an <see cref="IBackupTarget"/>.</summary>
/// <param name="Name">Its full name, relative to the target's location.</param>
/// <param name="SizeBytes">Its stored size.</param>
public readonly record struct BackupObject(string Name, long SizeBytes);
