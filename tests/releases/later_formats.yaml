# The digest of what each frozen project renders to, in the formats that came after its release.
# Add an entry when a target gets a new format, and never change one: users have stored those bytes.
0.1.0/projects/awkward: {2: "c7078e50c75864ec"}
0.1.0/projects/claude: {2: "abffb9ef81be2f33"}
0.1.0/projects/codex: {2: "4d18cd79c50e3fac"}
0.1.0/projects/conversation: {2: "911a17997163f799"}
0.1.0/projects/incident: {2: "d56c61e04c477fc6"}
0.1.0/projects/kagent-v0: {2: "1f5cea1e32871903"}
0.1.0/projects/kagent-v1: {2: "a3b1765ef8111689"}
0.1.0/projects/oncall: {2: "a97bebe9758f0bd5"}
0.1.0/projects/platform-agents: {2: "3653650d3f1fad2b", 3: "39001e71e5e54efd"}
0.1.0/projects/plugins: {2: "a718f47e85a49a26", 3: "a0ecec120cd14515"}
0.1.0/projects/providers: {2: "bc31b59239df1f3a"}
