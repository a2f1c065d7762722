using KvStore.Backup;
using KvStore.Tests.Backup;

namespace KvStore.Tests.Simulation;

/// <summary>How the storage behind the backup target misbehaves.</summary>
internal enum BackupStorageFault
{
    None,

    /// <summary>Every request fails.</summary>
    Down,

    /// <summary>Requests take seconds, so they outlive the leader that sent them.</summary>
    Slow,

    /// <summary>Some requests fail, before or after they have taken effect.</summary>
    Flaky,

    /// <summary>Some uploads are stored with wrong bytes, and some downloads return wrong bytes.</summary>
    Garbling,

    /// <summary>Uploads fail.</summary>
    Full,

    /// <summary>Deletions fail.</summary>
    Undeletable,
}

/// <summary>The storage that all nodes write their backups to, with latency and faults.</summary>
internal sealed class SimulatedBackupStorage(World world)
{
    private readonly Random _random = new(world.Random.Next());

    /// <summary>The stored objects, without latency or faults.</summary>
    public MemoryBackupTarget Contents { get; } = new();

    public BackupStorageFault Fault { get; set; }

    /// <summary>The objects that nothing may depend on, because they are stored with wrong bytes.</summary>
    public HashSet<string> Unreliable { get; } = [];

    /// <summary>The objects that the nodes' listings miss.</summary>
    public HashSet<string> Unlisted { get; } = [];

    /// <summary>The number of requests so far.</summary>
    public int RequestCount { get; private set; }

    /// <summary>The number of downloads of snapshot parts so far.</summary>
    public int PartDownloadCount { get; private set; }

    /// <summary>The additional time that each request for a snapshot's part takes.</summary>
    public TimeSpan PartDelay { get; set; }

    /// <summary>Creates a process's client.</summary>
    /// <param name="onResponse">Called when a request completes.</param>
    public IBackupTarget Connect(Action onResponse) => new Client(this, onResponse);

    private static bool IsPart(string name) => name.Contains("/part-", StringComparison.Ordinal);

    private void Put(string name, byte[] content)
    {
        if (Fault == BackupStorageFault.Garbling && _random.OneIn(3))
        {
            world.Count("garbled backup object");
            content[_random.Next(content.Length)] ^= 1;
            Unreliable.Add(name);
        }

        Contents.Objects[name] = content;
    }

    private byte[]? Get(string name)
    {
        PartDownloadCount += IsPart(name) ? 1 : 0;
        var content = Contents.Objects.GetValueOrDefault(name);
        var isGarbled = content is not null && Fault == BackupStorageFault.Garbling && _random.OneIn(5);
        return isGarbled ? [.. content!, .. BitConverter.GetBytes(_random.NextInt64())] : content;
    }

    private List<BackupObject> List(string prefix) =>
        Contents.List(prefix).FindAll(item => !Unlisted.Contains(item.Name));

    private bool IsRefused(string request) => Fault switch
    {
        BackupStorageFault.Down => true,
        BackupStorageFault.Full => request.StartsWith("put ", StringComparison.Ordinal),
        BackupStorageFault.Undeletable => request.StartsWith("delete ", StringComparison.Ordinal),
        _ => false,
    };

    // A request takes effect even if its sender has given up or crashed.
    private Task<T> Request<T>(string description, Func<T> operation, Action onResponse, CancellationToken cancellation)
    {
        cancellation.ThrowIfCancellationRequested();
        RequestCount++;
        var response = new TaskCompletionSource<T>();
        var registration = cancellation.Register(() => response.TrySetCanceled(cancellation));
        var latency = _random.PickDuration(Fault == BackupStorageFault.Slow ? 4_000 : 20);
        latency += IsPart(description) ? PartDelay : TimeSpan.Zero;
        world.Time.Schedule(latency + TimeSpan.FromMilliseconds(1), () =>
        {
            registration.Dispose();
            var isFlaky = Fault == BackupStorageFault.Flaky && _random.OneIn(3);
            var hasEffect = !IsRefused(description) && (!isFlaky || _random.OneIn(2));
            var result = hasEffect ? operation() : default;
            world.Trace($"Backup target: {description}{(hasEffect ? "" : " fails")}");
            onResponse();
            _ = hasEffect && !isFlaky
                ? response.TrySetResult(result!)
                : response.TrySetException(new BackupTargetException("The simulated target failed."));
        });
        return response.Task;
    }

    private sealed class Client(SimulatedBackupStorage storage, Action onResponse) : IBackupTarget
    {
        public string Location => "the simulated target";

        public Task PutAsync(string name, ReadOnlyMemory<byte> content, CancellationToken cancellationToken)
        {
            ObjectName.Validate(name);
            var copy = content.ToArray();
            return storage.Request($"put {name}", Put, onResponse, cancellationToken);

            bool Put()
            {
                storage.Put(name, copy);
                return true;
            }
        }

        public Task<byte[]?> GetAsync(string name, CancellationToken cancellationToken) =>
            storage.Request($"get {name}", () => storage.Get(name), onResponse, cancellationToken);

        public Task<IReadOnlyList<BackupObject>> ListAsync(string prefix, CancellationToken cancellationToken) =>
            storage.Request<IReadOnlyList<BackupObject>>(
                $"list {prefix}", () => storage.List(prefix), onResponse, cancellationToken);

        public Task DeleteAsync(string name, CancellationToken cancellationToken) => storage.Request(
            $"delete {name}", () => storage.Contents.Objects.Remove(name), onResponse, cancellationToken);

        public void Dispose()
        {
        }
    }
}
