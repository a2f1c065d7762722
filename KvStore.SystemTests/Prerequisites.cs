namespace KvStore.SystemTests;

/// <summary>
/// Locates the programs and folders that the system tests need. A missing prerequisite fails the test with
/// instructions; nothing is skipped. <c>.ci/nightly</c> installs them all.
/// </summary>
internal static class Prerequisites
{
    /// <summary>The path of <c>redis-server</c>, which must be the version that KvStore claims to be.</summary>
    public static string RedisServer => FindProgram("redis-server");

    /// <summary>The path of <c>valkey-server</c>.</summary>
    public static string ValkeyServer => FindProgram("valkey-server");

    /// <summary>The path of the oldest server that loads an export: Redis 7.0.</summary>
    public static string OldRedisServer => GetVariable("KVSTORE_OLD_REDIS", "the path of Redis 7.0's redis-server");

    /// <summary>The path of Chromium.</summary>
    public static string Chromium => GetVariable("KVSTORE_CHROMIUM", "the path of Chromium");

    /// <summary>The folders with the published nodes of <c>.ci/releases</c>, by data format, oldest first.</summary>
    public static OrderedDictionary<int, string> Releases => new(
        from line in File.ReadLines(Repository.GetPath(".ci/releases"))
        let fields = line.Split(' ')
        let folder = GetVariable("KVSTORE_RELEASES", "a folder with each release's published node, under its commit")
        let format = int.Parse(fields[0], CultureInfo.InvariantCulture)
        select KeyValuePair.Create(format, Path.Combine(folder, fields[1])));

    /// <summary>The folder that holds the published node of the last release.</summary>
    public static string LastRelease => Releases.Values.Last();

    /// <summary>The <c>node_modules</c> folder installed from <c>Libraries/package.json</c>.</summary>
    public static string NodeModules => GetVariable("KVSTORE_NODE_MODULES", "the installed node_modules folder");

    /// <summary>The path of the hosting package, in a version that NuGet has not cached.</summary>
    public static string HostingPackage => GetVariable("KVSTORE_HOSTING_PACKAGE", "the path of the packed package");

    /// <summary>The script that controls the running Kubernetes cluster, such as <c>.ci/kind.sh</c>.</summary>
    public static string KubernetesScript => GetVariable("KVSTORE_KUBERNETES", "the script of a Kubernetes cluster");

    /// <summary>Returns the path of a program on the <c>PATH</c>.</summary>
    /// <exception cref="InvalidOperationException">The program is not installed.</exception>
    public static string FindProgram(string name) =>
        (Environment.GetEnvironmentVariable("PATH") ?? "")
            .Split(Path.PathSeparator)
            .Select(folder => Path.Combine(folder, name))
            .FirstOrDefault(File.Exists)
        ?? throw new InvalidOperationException($"{name} is not on the PATH. Install it, or run .ci/nightly.");

    private static string GetVariable(string name, string meaning) =>
        Environment.GetEnvironmentVariable(name) is { Length: > 0 } value
            ? value
            : throw new InvalidOperationException($"Set {name} to {meaning}, or run .ci/nightly.");
}
