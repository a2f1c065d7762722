using Aspire.Hosting.ApplicationModel;

namespace Aspire.Hosting;

/// <summary>Adds databases to a KvStore cluster, such as a cache beside data that must never be evicted.</summary>
public static class KvStoreDatabaseExtensions
{
    private const int MaxNumber = 15;

    /// <summary>Adds a resource for one of the 16 databases. The cluster's own stands for database 0.</summary>
    /// <param name="cluster">The cluster.</param>
    /// <param name="name">The name of the resource and of its connection string.</param>
    /// <param name="number">
    /// From 0 to 15. The default is the lowest unused number from 1. Give one if the data persists, so that adding or
    /// reordering databases cannot put existing keys under another's policy.
    /// </param>
    /// <exception cref="ArgumentException">The number is out of range or in use, or none is left.</exception>
    [AspireExport]
    public static IResourceBuilder<KvStoreDatabaseResource> AddDatabase(
        this IResourceBuilder<KvStoreResource> cluster, [ResourceName] string name, int? number = null)
    {
        var others = cluster.ApplicationBuilder.Resources.OfType<KvStoreDatabaseResource>()
            .Where(database => database.Parent == cluster.Resource)
            .ToDictionary(database => database.Number);
        number ??= Enumerable.Range(1, MaxNumber + 1).First(candidate => !others.ContainsKey(candidate));
        if (number is < 0 or > MaxNumber)
        {
            throw new ArgumentOutOfRangeException(nameof(number), number, $"Databases are numbered 0 to {MaxNumber}.");
        }

        if (others.TryGetValue(number.Value, out var other))
        {
            throw new ArgumentException($"Database {number} is '{other.Name}'. Choose another number.", nameof(number));
        }

        var initialState = new CustomResourceSnapshot
        {
            ResourceType = "KvStore database",
            Properties = [],
            State = KnownResourceStates.NotStarted,
        };

        // It inherits its parent's health check. With that check added again, WaitFor would never see it as healthy.
        return cluster.ApplicationBuilder.AddResource(new KvStoreDatabaseResource(name, cluster.Resource, number.Value))
            .WithInitialState(initialState)
            .WithIconName("Database")
            .OnInitializeResource(KvStoreBuilderExtensions.MarkAsRunningAsync);
    }

    /// <summary>Limits the size of a database, which then evicts keys. No other database is affected.</summary>
    /// <param name="database">The database.</param>
    /// <param name="maxMegabytes">The limit on its stored data, in MiB. With 0, only a full disk evicts.</param>
    /// <param name="policy">Which keys go first.</param>
    /// <exception cref="ArgumentOutOfRangeException">The limit is negative, or the policy is unknown.</exception>
    [AspireExport]
    public static IResourceBuilder<KvStoreDatabaseResource> WithEviction(
        this IResourceBuilder<KvStoreDatabaseResource> database,
        int maxMegabytes,
        KvStoreEvictionPolicy policy = KvStoreEvictionPolicy.AllKeysLru)
    {
        ArgumentOutOfRangeException.ThrowIfNegative(maxMegabytes);
        var name = Enum.GetName(policy) ?? throw new ArgumentOutOfRangeException(nameof(policy));
        var redisName = name.Replace("AllKeys", "allkeys-").Replace("Volatile", "volatile-").ToLowerInvariant();
        database.ApplicationBuilder.CreateResourceBuilder(database.Resource.Parent)
            .WithEnvironment($"MAXMEMORY_DB{database.Resource.Number}", (string)$"{maxMegabytes}mb")
            .WithEnvironment($"MAXMEMORY_POLICY_DB{database.Resource.Number}", redisName);
        return database;
    }
}
