namespace KvStore.Tests.Integration;

/// <summary>
/// A wall clock for one process, which jumps when a test says so (libfaketime). Elapsed time stays true.
/// </summary>
/// <param name="path">The file by which it is set.</param>
internal sealed class FakeWallClock(string path)
{
    /// <summary>Where Debian's package <c>faketime</c> puts it; null when it is not there.</summary>
    public static string? LibraryPath { get; } = !OperatingSystem.IsLinux()
        ? null
        : Directory.GetDirectories("/usr/lib")
            .Select(folder => Path.Combine(folder, "faketime", "libfaketime.so.1")).FirstOrDefault(File.Exists);

    /// <summary>
    /// The variables that make a process go by this clock. If it was never set, there are none: the library costs time.
    /// </summary>
    public IReadOnlyDictionary<string, string> Variables => !File.Exists(path) ? [] : new Dictionary<string, string>
    {
        ["LD_PRELOAD"] = LibraryPath ?? "",
        ["FAKETIME_TIMESTAMP_FILE"] = path,
        ["FAKETIME_NO_CACHE"] = "1",
        ["FAKETIME_DONT_FAKE_MONOTONIC"] = "1",
        // It makes each timed wait of .NET return at once, and the process spin.
        ["FAKETIME_FORCE_MONOTONIC_FIX"] = "0",
    };

    /// <summary>Makes it jump.</summary>
    /// <param name="ahead">How far it is ahead of the right time from now on; less than zero for behind.</param>
    public void Set(TimeSpan ahead)
    {
        // The process reads the file at any moment, so a whole one takes its place.
        File.WriteAllText($"{path}.new", $"{ahead.TotalSeconds:+0;-0;+0}\n");
        File.Move($"{path}.new", path, overwrite: true);
    }

    /// <summary>Deletes what killed processes have left in memory, as the library's manual asks.</summary>
    public static void CleanUp()
    {
        foreach (var left in LibraryPath is null ? [] : Directory.GetFiles("/dev/shm", "*faketime_s*_*"))
        {
            if (!Directory.Exists($"/proc/{left[(left.LastIndexOf('_') + 1)..]}"))
            {
                File.Delete(left);
            }
        }
    }
}
