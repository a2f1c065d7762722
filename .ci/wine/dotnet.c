// The runtime packs have no dotnet.exe. This one passes its arguments to hostfxr.dll, which does all of the work.
int hostfxr_main(int count, const unsigned short **arguments);

int wmain(int count, const unsigned short **arguments) { return hostfxr_main(count, arguments); }
