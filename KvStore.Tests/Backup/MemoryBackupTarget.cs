using KvStore.Backup;

namespace KvStore.Tests.Backup;

/// <summary>A target in memory, whose operations complete synchronously. Not thread-safe.</summary>
internal sealed class MemoryBackupTarget : IBackupTarget
{
    public SortedDictionary<string, byte[]> Objects { get; } = new(StringComparer.Ordinal);

    public string Location => "memory";

    /// <summary>Called before each download.</summary>
    public Action<string> OnGet { get; set; } = _ => { };

    /// <summary>Flips a bit of an object.</summary>
    public void Damage(string name) => Objects[name][^1] ^= 1;

    public List<BackupObject> List(string prefix) =>
    [
        .. Objects
            .Where(item => item.Key.StartsWith(prefix, StringComparison.Ordinal))
            .Select(item => new BackupObject(item.Key, item.Value.Length)),
    ];

    public Task PutAsync(string name, ReadOnlyMemory<byte> content, CancellationToken cancellationToken)
    {
        ObjectName.Validate(name);
        Objects[name] = content.ToArray();
        return Task.CompletedTask;
    }

    public Task<byte[]?> GetAsync(string name, CancellationToken cancellationToken)
    {
        ObjectName.Validate(name);
        OnGet(name);
        return Task.FromResult(Objects.GetValueOrDefault(name));
    }

    public Task<IReadOnlyList<BackupObject>> ListAsync(string prefix, CancellationToken cancellationToken) =>
        Task.FromResult<IReadOnlyList<BackupObject>>(List(prefix));

    public Task DeleteAsync(string name, CancellationToken cancellationToken)
    {
        Objects.Remove(name);
        return Task.CompletedTask;
    }

    public void Dispose()
    {
    }
}
