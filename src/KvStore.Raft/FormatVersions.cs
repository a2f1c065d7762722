namespace KvStore.Raft;

/// <summary>
/// Versions of the disk and wire format. A release that writes something its predecessor cannot read increments the
/// version, and uses the new features only after all nodes are upgraded and the cluster's format is raised (Rule 16).
/// </summary>
/// <remarks>
/// Data of format 5 can still contain rows and log entries in the layouts of earlier formats, because an upgrade
/// rewrites nothing. The code that reads them says so.
/// </remarks>
public static class FormatVersions
{
    /// <summary>The oldest format that this release reads. It writes this format from the start.</summary>
    public const int Oldest = 5;

    /// <summary>The latest format that this release can read.</summary>
    public const int Latest = 5;

    /// <summary>The build that reads all formats up to <see cref="Oldest"/>, and upgrades data to it.</summary>
    public const string UpgradeBuild = "commit 9efc48df";
}
