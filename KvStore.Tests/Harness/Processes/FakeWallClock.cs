namespace KvStore.Tests.Harness;

/// <summary>Controls the wall clock of one process through libfaketime. The monotonic clock is unaffected.</summary>
/// <param name="path">The file from which libfaketime reads the offset.</param>
internal sealed class FakeWallClock(string path)
{
    /// <summary>False until <see cref="Set"/> is called, because libfaketime slows the process down.</summary>
    public bool IsFake { get; private set; }

    /// <summary>The environment variables that make a process use this clock.</summary>
    public IReadOnlyDictionary<string, string> Variables => !IsFake ? [] : new Dictionary<string, string>
    {
        ["LD_PRELOAD"] = FindLibrary(),
        ["FAKETIME_TIMESTAMP_FILE"] = path,
        ["FAKETIME_NO_CACHE"] = "1",
        ["FAKETIME_DONT_FAKE_MONOTONIC"] = "1",

        // With libfaketime's monotonic fix, every timed wait in .NET returns at once, and the process spins.
        ["FAKETIME_FORCE_MONOTONIC_FIX"] = "0",
    };

    /// <summary>Deletes the shared memory that killed processes leave behind, as libfaketime's manual asks.</summary>
    public void CleanUp()
    {
        foreach (var file in IsFake ? Directory.GetFiles("/dev/shm", "*faketime_s*_*") : [])
        {
            if (!Directory.Exists($"/proc/{file.Split('_')[^1]}"))
            {
                File.Delete(file);
            }
        }
    }

    /// <summary>Sets the clock's offset from the real time. A negative offset puts the clock behind.</summary>
    public void Set(TimeSpan offset)
    {
        // The process may read the file at any moment, and the disk may be full. One fixed-length write suits both.
        using var file = File.OpenHandle(path, FileMode.OpenOrCreate, FileAccess.Write, FileShare.ReadWrite);
        RandomAccess.Write(file, Encoding.ASCII.GetBytes($"{offset.TotalSeconds:+0000000000;-0000000000}\n"), 0);
        IsFake = true;
        CleanUp();
    }

    private static string FindLibrary() =>
        Directory.GetDirectories("/usr/lib")
            .Select(folder => Path.Combine(folder, "faketime", "libfaketime.so.1"))
            .FirstOrDefault(File.Exists)
        ?? throw new InvalidOperationException("libfaketime was not found. Install the faketime package.");
}
