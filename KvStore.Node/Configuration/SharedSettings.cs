using System.Security.Cryptography;
using KvStore.Storage;

namespace KvStore.Node.Configuration;

/// <summary>The variables on which all shards must agree, or a key's fate would depend on its slot.</summary>
internal static class SharedSettings
{
    private const int FingerprintLength = 8;

    /// <summary>Returns a phrase for the value of each, by its name. Equivalent values have the same phrase.</summary>
    /// <param name="options">Those of a shard's node, which always has a cluster secret.</param>
    public static Dictionary<string, string> Describe(NodeOptions options)
    {
        var settings = new Dictionary<string, string>
        {
            ["REDIS_PASSWORD"] = DescribePassword(options),
            ["ALLOW_FLUSH"] = options.AllowFlush ? "true" : "false",
            ["NOTIFY_KEYSPACE_EVENTS"] = $"'{KeyspaceEventSetting.Format(options.KeyspaceEvents)}'",
        };
        if (options.Backup is { } backup)
        {
            settings["BACKUP_RETENTION_HOURS"] = backup.Retention.TotalHours.ToString(CultureInfo.InvariantCulture);
        }

        foreach (var parameter in EvictionParameter.All)
        {
            var hasValue = parameter.Database is null || options.Eviction.IsSet(parameter);
            settings[parameter.VariableName] = hasValue ? options.Eviction.Format(parameter) : "unset";
        }

        return settings;
    }

    // The phrase ends up in logs. Without the secret, it does not help to guess the password.
    private static string DescribePassword(NodeOptions options)
    {
        if (options.RedisPassword is not { } password)
        {
            return "unset";
        }

        var key = Encoding.UTF8.GetBytes(options.ClusterSecret!);
        var hash = Convert.ToHexStringLower(HMACSHA256.HashData(key, Encoding.UTF8.GetBytes(password)));
        return $"a password with fingerprint {hash[..FingerprintLength]}";
    }
}
