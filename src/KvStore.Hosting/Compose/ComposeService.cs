namespace KvStore.Hosting;

/// <summary>A service in a Compose file. The properties are Compose's keys, and empty ones are omitted.</summary>
internal sealed record ComposeService
{
    public string? Image { get; init; }

    public object? Build { get; init; }

    public string? PullPolicy { get; init; }

    public string[] Entrypoint { get; init; } = [];

    public string[] Command { get; init; } = [];

    public Dictionary<string, string> Environment { get; init; } = [];

    public string[] Ports { get; init; } = [];

    public string[] Volumes { get; init; } = [];

    public Dictionary<string, object> DependsOn { get; init; } = [];

    public object? Healthcheck { get; init; }

    public string? User { get; init; }

    public bool? ReadOnly { get; init; }

    public string[] Tmpfs { get; init; } = [];

    public string[] CapDrop { get; init; } = [];

    public string[] SecurityOpt { get; init; } = [];

    public string? Restart { get; init; }

    public string? StopGracePeriod { get; init; }

    public object? Deploy { get; init; }

    /// <summary>Returns a copy without privileges, and with a memory limit. Not every image can run that way.</summary>
    public ComposeService Harden() => this with
    {
        User = "1654",
        ReadOnly = true,
        Tmpfs = ["/tmp"],
        CapDrop = ["ALL"],
        SecurityOpt = ["no-new-privileges:true"],
        Deploy = new { resources = new { limits = new { memory = "${MEMORY_LIMIT:-1G}" } } },
    };
}
